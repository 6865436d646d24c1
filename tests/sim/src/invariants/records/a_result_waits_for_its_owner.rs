//! A device that did not accept a task keeps it until an acceptor has purged it, unless an acceptor has left the cluster
//! or a device has more tasks than it keeps.

use crate::invariants::CheckResult;
use crate::invariants::only_reported_tasks_are_purged::accepted_as;
use crate::world::SimWorld;
use rc_scheduler::TaskId;

/// Checks a device that drops a record or replaces it by a tombstone.
pub fn check(world: &SimWorld, device: usize, task: TaskId) -> CheckResult {
    let Some(view) = world.devices[device].core.as_ref().map(rc_scheduler::Scheduler::view) else { return Ok(()) };
    let is_crowded = world.devices.iter().any(|it| it.config.ended_tasks_max * 8 < world.scripts.len() * 2);
    if is_crowded || world.oracle.purged.contains_key(&task) {
        return Ok(());
    }

    let acceptors = accepted_as(world, device, task);
    let decides = |by| by == view.me() || view.members().has_left(by);
    if acceptors.is_empty() || acceptors.iter().any(|(_, by, _)| decides(*by)) {
        return Ok(());
    }
    Err(format!("d{device} purges {} before its acceptor", world.names.t(task)))
}
