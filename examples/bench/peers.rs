//! Gives the same work to other task systems, as far as `python3` has them, and prints how rc-node compares.

use super::{BenchResult, figure};
use std::io::ErrorKind;
use std::process::{Command, Stdio};

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../node/python/benchmarks/peers.py");

/// Each pair is a number of tasks and the figure of rc-node: for a batch, and for one task after the other.
pub(crate) fn compare((batch, tasks_per_s): (usize, f64), (sequential, p50_ms): (usize, f64)) -> BenchResult<()> {
    let mut python = Command::new("python3");
    python.args([SCRIPT, &batch.to_string(), &sequential.to_string()]).stderr(Stdio::inherit());
    let output = match python.output() {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        output => output?,
    };
    for line in String::from_utf8(output.stdout)?.lines() {
        let (name, their_tasks_per_s, their_p50_ms): (String, f64, f64) = serde_json::from_str(line)?;
        figure(&format!("{name}_batch_tasks_per_s"), their_tasks_per_s.round());
        figure(&format!("{name}_sequential_p50_ms"), their_p50_ms);
        figure(&format!("batch_ratio_to_{name}"), tasks_per_s / their_tasks_per_s);
        figure(&format!("sequential_p50_ratio_to_{name}"), p50_ms / their_p50_ms);
    }
    if output.status.success() { Ok(()) } else { Err("the benchmark of another system failed".into()) }
}
