//! Copies do not start on devices that may be on battery, and stop when a device switches to battery.

use crate::invariants::CheckResult;
use crate::oracle::ObservedStart;
use crate::world::{AttemptStage, SimWorld};
use rc_scheduler::StartAttempt;

/// Checks a start.
pub fn starts(world: &SimWorld, start: &StartAttempt, started: ObservedStart) -> CheckResult {
    let on_battery = !world.devices[started.device].capacity.mains;
    if on_battery && world.oracle.copies.contains_key(&(start.task, start.epoch)) {
        return Err(format!(
            "d{} runs on battery and starts a copy of {} under lease {}",
            started.device,
            world.names.t(start.task),
            start.epoch
        ));
    }
    Ok(())
}

/// Checks all running attempts, periodically.
pub fn check(world: &SimWorld) -> CheckResult {
    for (index, device) in world.devices.iter().enumerate() {
        if !device.is_awake() || device.capacity.mains {
            continue;
        }
        let copy = |((task, epoch), run): (&(_, _), &crate::world::SimAttempt)| {
            let is_copy = run.stage != AttemptStage::Stopping && world.oracle.copies.contains_key(&(*task, *epoch));
            is_copy.then_some((*task, *epoch))
        };
        if let Some((task, epoch)) = device.executor.runs.iter().find_map(copy) {
            let name = world.names.t(task);
            return Err(format!("d{index} runs on battery and runs a copy of {name} under lease {epoch}"));
        }
    }
    Ok(())
}
