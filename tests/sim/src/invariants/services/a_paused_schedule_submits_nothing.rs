//! No due time gets a run from a pause until the schedule is resumed, whatever else the user changes meanwhile.

use crate::invariants::CheckResult;
use crate::world::SimWorld;

/// Checks before a device submits the task of a due time.
pub fn check(world: &SimWorld, device: usize, script: usize) -> CheckResult {
    if world.is_pause_wanted(world.now) { Err(format!("d{device} submits t{script} during a pause")) } else { Ok(()) }
}
