//! A device gives no task number twice, and does not stay in an incarnation that a peer knows from an earlier start,
//! whatever its disk has forgotten. Its peers would drop the task with a purged one, or take old news for current.

use crate::invariants::CheckResult;
use crate::world::SimWorld;
use rc_scheduler::TaskId;

/// Checks the number of a task that a device accepts.
pub fn accepts(world: &mut SimWorld, device: usize, task: TaskId, number: u64) -> CheckResult {
    let first = *world.oracle.numbers.entry((world.devices[device].id, number)).or_insert(task);
    if first == task {
        return Ok(());
    }
    Err(format!("d{device} gives {} the number of {}", world.names.t(task), world.names.t(first)))
}

/// Checks the incarnations after healing.
pub fn check(world: &SimWorld) -> CheckResult {
    for ((peer, peer_life, device, incarnation), life) in &world.oracle.greeted {
        let it = &world.devices[*device];
        let is_in_it = it.core.as_ref().is_some_and(|core| core.view().incarnation() == *incarnation);
        if is_in_it && it.life != *life && world.devices[*peer].life == *peer_life && world.duplicates.is_none() {
            return Err(format!(
                "d{device} is in incarnation {incarnation}, which d{peer} knows from an earlier start"
            ));
        }
    }
    Ok(())
}
