//! Without a split, no device submits the task of a due time again when its end has been reported and purged. Before that,
//! its key makes it the same task.

use crate::invariants::CheckResult;
use crate::world::SimWorld;

/// Checks before a device submits the task of a due time.
pub fn check(world: &SimWorld, device: usize, script: usize) -> CheckResult {
    let purged = world.tasks.get(&script).and_then(|task| world.oracle.purged.get(task));
    match purged.filter(|_| world.plan.class.is_strict()) {
        Some(by) => Err(format!("d{device} submits t{script}, which d{:b} have purged", by.0)),
        None => Ok(()),
    }
}
