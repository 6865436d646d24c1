//! A device that still runs an ended task, such as the slower of an attempt and its copy, is told to stop, and does.

use crate::clock::{SECOND, TrueMicros};
use crate::invariants::CheckResult;
use crate::world::SimWorld;

/// Time until the end is known everywhere and stopped attempts have ended.
const STOPS_WITHIN: TrueMicros = 3 * SECOND;

/// Checks all running attempts periodically, while there are no faults.
pub fn check(world: &SimWorld) -> CheckResult {
    if !world.plan.class.is_calm() {
        return Ok(());
    }
    for (index, device) in world.devices.iter().enumerate() {
        for (task, epoch) in device.executor.runs.keys() {
            let ended = world.oracle.told.get(&(*task, 0)).and_then(|told| told.first());
            if ended.is_some_and(|told| world.now > told.at + STOPS_WITHIN) && !world.oracle.reopens.contains(task) {
                let name = world.names.t(*task);
                return Err(format!("{name} has ended, but d{index} still runs it under lease {epoch}"));
            }
        }
    }
    Ok(())
}
