//! Gives the same work to other task systems (the peers), as far as `python3` has them, and prints how rc-node compares.

use super::{BenchResult, figure};
use std::io::ErrorKind;
use std::process::{Command, Stdio};

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../node/python/benchmarks/peers.py");
const HYPERQUEUE_SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../node/python/benchmarks/hyperqueue_job.py");

/// The speed of a task system.
pub(crate) struct SystemSpeed {
    /// The throughput in a batch.
    pub(crate) tasks_per_s: f64,
    /// The median time of tasks that run one after the other.
    pub(crate) p50_ms: f64,
}

/// The result of another task system.
pub(crate) struct PeerResult {
    pub(crate) name: String,
    pub(crate) speed: SystemSpeed,
}

/// Gives each installed system `batch` tasks at once, and `sequential` tasks one after the other. A task runs
/// `program`, or returns at once without one.
pub(crate) fn measure(batch: usize, sequential: usize, program: Option<&str>) -> BenchResult<Vec<PeerResult>> {
    let mut python = Command::new("python3");
    python.args([SCRIPT, &batch.to_string(), &sequential.to_string()]).args(program).stderr(Stdio::inherit());
    let output = match python.output() {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        output => output?,
    };
    if !output.status.success() {
        return Err("the benchmark of another system failed".into());
    }

    let mut results = Vec::new();
    for line in String::from_utf8(output.stdout)?.lines() {
        let (name, tasks_per_s, p50_ms) = serde_json::from_str(line)?;
        results.push(PeerResult { name, speed: SystemSpeed { tasks_per_s, p50_ms } });
    }
    Ok(results)
}

/// Measures the other systems with these numbers of tasks, and prints their figures and the ratios of rc-node to them.
pub(crate) fn compare(batch: usize, sequential: usize, rc_node: &SystemSpeed) -> BenchResult<()> {
    for PeerResult { name, speed } in measure(batch, sequential, None)? {
        figure(&format!("{name}_batch_tasks_per_s"), speed.tasks_per_s.round());
        figure(&format!("{name}_sequential_p50_ms"), speed.p50_ms);
        figure(&format!("batch_ratio_to_{name}"), rc_node.tasks_per_s / speed.tasks_per_s);
        figure(&format!("sequential_p50_ratio_to_{name}"), rc_node.p50_ms / speed.p50_ms);
    }
    Ok(())
}

/// Returns a command that runs `program` in HyperQueue for each line of its input, and prints the seconds of that job.
/// `None` if `python3` lacks HyperQueue.
pub(crate) fn hyperqueue(program: &[&str]) -> Option<Command> {
    let import = Command::new("python3").args(["-c", "import hyperqueue"]).output().ok()?;
    if !import.status.success() {
        return None;
    }

    // Its server listens on all addresses.
    let mut command = Command::new("unshare");
    command.args(["--map-root-user", "--net", "sh", "-c", r#"ip link set lo up && exec python3 "$0" "$@""#]);
    command.arg(HYPERQUEUE_SCRIPT).args(program);
    Some(command)
}
