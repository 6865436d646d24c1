//! No device purges a task of a batch before its hold is cancelled. In a run with a hold, that is the last script, and all
//! others are its batch.

use crate::invariants::CheckResult;
use crate::world::SimWorld;
use rc_scheduler::TaskId;
use rc_scheduler::retention::is_hold;

/// Checks a device that drops a record or replaces it by a tombstone.
pub fn check(world: &SimWorld, device: usize, task: TaskId) -> CheckResult {
    match world.tasks.last_key_value() {
        Some((script, hold)) if is_hold(&world.scripts[*script].spec) && !world.oracle.cancels.contains_key(hold) => {
            Err(format!("d{device} purges {}, which {} retains", world.names.t(task), world.names.t(*hold)))
        }
        _ => Ok(()),
    }
}
