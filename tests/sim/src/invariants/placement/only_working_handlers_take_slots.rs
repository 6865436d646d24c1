//! An attempt starts only while a slot is free. A parent takes a slot unless it waits for a subtask, and an abandoned
//! handler takes one until it returns (rule 26d).

use crate::invariants::CheckResult;
use crate::oracle::ObservedStart;
use crate::world::SimWorld;

/// Checks a start on a device with such handlers. In their scenes, nothing else shares or frees a slot.
pub fn check(world: &SimWorld, started: ObservedStart) -> CheckResult {
    let device = started.device;
    let it = &world.devices[device];
    let abandoned = it.executor.abandoned as usize;
    let has_parent = it.executor.runs.values().any(|run| world.scripts[run.script].waits_for.is_some());
    if abandoned == 0 && !has_parent {
        return Ok(());
    }

    let working = it.executor.runs.values().filter(|run| !run.is_waiting).count();
    if working + abandoned >= it.capacity.max_concurrent_tasks as usize {
        return Err(format!(
            "d{device} starts an attempt beside {working} that work and {abandoned} abandoned handlers"
        ));
    }
    Ok(())
}
