//! A device runs no more attempts than it has slots, including those being stopped, and an exclusive one runs alone.

use super::CheckResult;
use crate::world::SimWorld;

/// Checks one device.
pub fn check(world: &SimWorld, device: usize) -> CheckResult {
    let it = &world.devices[device];
    let runs = &it.executor.runs;
    let slots = it.capacity.max_concurrent_tasks as usize;
    let names =
        || runs.keys().map(|(task, epoch)| format!("{}({epoch})", world.names.t(*task))).collect::<Vec<_>>().join(" ");
    if runs.len() > slots {
        return Err(format!("d{device} has {slots} slots and runs {}", names()));
    }
    if runs.len() > 1 && runs.values().any(|run| run.exclusive) {
        return Err(format!("d{device} runs an exclusive task among {}", names()));
    }
    Ok(())
}
