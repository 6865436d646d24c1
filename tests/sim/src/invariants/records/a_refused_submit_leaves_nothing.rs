//! A submit that was refused because the disk is full leaves no task anywhere, not even after a restart.

use crate::invariants::CheckResult;
use crate::world::SimWorld;

/// Checks all disks and devices after the time to settle.
pub fn check(world: &SimWorld) -> CheckResult {
    let in_memory = world.devices.iter().filter_map(|device| device.core.as_ref()).flat_map(|core| core.view().tasks());
    let on_disk = world.devices.iter().flat_map(|device| device.disk.records.keys().copied());
    let is_refused = |task: &_| world.names.script(*task).is_some_and(|script| world.oracle.refused.contains(&script));
    match in_memory.chain(on_disk).find(is_refused) {
        Some(task) => Err(format!("the submit of {} was refused, but it exists", world.names.t(task))),
        None => Ok(()),
    }
}
