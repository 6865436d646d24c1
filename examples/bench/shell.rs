//! Measures how long a task takes from a shell, beyond the time that an empty process takes.

use super::cluster::percentiles;
use super::nodes::{BenchCluster, rc_node};
use super::{BenchResult, figure};
use std::process::Command;
use std::time::Instant;

/// Runs each command `runs` times at the first node.
pub(crate) fn measure(cluster: &BenchCluster, runs: usize) -> BenchResult<()> {
    let empty = median_ms(&mut Command::new("true"), runs)?;
    for words in [["submit", "echo", "--wait"], ["exec", "--", "true"]] {
        let took = median_ms(rc_node(&cluster.data_dir(0))?.args(words), runs)?;
        figure(&format!("shell_{}_ms", words[0]), took - empty);
    }
    Ok(())
}

pub(crate) fn median_ms(command: &mut Command, runs: usize) -> BenchResult<f64> {
    let mut times = Vec::new();
    for _ in 0..runs.max(1) {
        let begun = Instant::now();
        let output = command.output()?;
        times.push(begun.elapsed());
        if !output.status.success() {
            return Err(String::from_utf8_lossy(&output.stderr).into());
        }
    }
    Ok(percentiles(&mut times).p50_ms)
}
