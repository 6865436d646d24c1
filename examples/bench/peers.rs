//! Gives the same work to other task systems, as far as `python3` has them, and prints how rc-node compares.

use super::{BenchResult, figure};
use std::io::ErrorKind;
use std::process::{Command, Stdio};

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../node/python/benchmarks/peers.py");

/// The name of each system, its tasks a second in a batch, and the median of single tasks in milliseconds. A task runs
/// `program`, or only answers.
pub(crate) fn measure(batch: usize, sequential: usize, program: Option<&str>) -> BenchResult<Vec<(String, f64, f64)>> {
    let mut python = Command::new("python3");
    python.args([SCRIPT, &batch.to_string(), &sequential.to_string()]).args(program).stderr(Stdio::inherit());
    let output = match python.output() {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        output => output?,
    };
    if !output.status.success() {
        return Err("the benchmark of another system failed".into());
    }
    Ok(String::from_utf8(output.stdout)?.lines().map(serde_json::from_str).collect::<Result<_, _>>()?)
}

/// Each pair is a number of tasks and the figure of rc-node: for a batch, and for one task after the other.
pub(crate) fn compare((batch, tasks_per_s): (usize, f64), (sequential, p50_ms): (usize, f64)) -> BenchResult<()> {
    for (name, their_tasks_per_s, their_p50_ms) in measure(batch, sequential, None)? {
        figure(&format!("{name}_batch_tasks_per_s"), their_tasks_per_s.round());
        figure(&format!("{name}_sequential_p50_ms"), their_p50_ms);
        figure(&format!("batch_ratio_to_{name}"), tasks_per_s / their_tasks_per_s);
        figure(&format!("sequential_p50_ratio_to_{name}"), p50_ms / their_p50_ms);
    }
    Ok(())
}
