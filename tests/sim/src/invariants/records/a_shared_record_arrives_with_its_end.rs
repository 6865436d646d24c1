//! A device that was given a record for its blobs (rule 14b) stores the task and learns of its end, also if the record
//! was evicted before, or if the device that gave it dies.

use crate::invariants::CheckResult;
use crate::world::SimWorld;
use rc_scheduler::Fact;

/// Checks at the time by which the scene says that all tasks have ended.
pub fn check(world: &SimWorld) -> CheckResult {
    for (task, accepted) in &world.oracle.accepted {
        let Some((device, _)) = world.scripts[accepted.script].shared_with else { continue };
        let has_end = world.devices[device].disk.facts(*task).any(|fact| matches!(fact, Fact::Committed(_)));
        if !has_end && !world.oracle.purged.contains_key(task) {
            return Err(format!("d{device} was given {}, but does not have its end", world.names.t(*task)));
        }
    }
    Ok(())
}
