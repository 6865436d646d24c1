//! A lease is started once, by the device it names; a restarted process does not start it again.

use crate::invariants::CheckResult;
use crate::invariants::only_reported_tasks_are_purged::{accepted_as, is_another};
use crate::oracle::ObservedStart;
use crate::world::SimWorld;
use rc_scheduler::StartAttempt;

/// Checks a start.
pub fn check(world: &SimWorld, start: &StartAttempt, started: ObservedStart) -> CheckResult {
    let before = world.oracle.starts.get(&start.task).into_iter().flatten().rfind(|s| s.epoch == start.epoch);
    let started_as = world.oracle.started_as.get(&(start.task, start.epoch));
    let now = || accepted_as(world, started.device, start.task);
    match before.filter(|_| !started_as.is_some_and(|first| is_another(world, first, &now()))) {
        Some(before) => Err(format!(
            "d{} starts {} under lease {}, which d{} had started at {} µs",
            started.device,
            world.names.t(start.task),
            start.epoch,
            before.device,
            before.at
        )),
        None => Ok(()),
    }
}
