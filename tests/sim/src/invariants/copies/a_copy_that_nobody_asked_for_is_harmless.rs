//! A task that did not ask for copies gets one only if it needs no GPU and has no grant. If it has side effects, a sandbox
//! keeps it from them on both devices, or on one if the first run has ended.

use crate::invariants::CheckResult;
use crate::oracle::ObservedStart;
use crate::world::SimWorld;
use rc_scheduler::{StartAttempt, TaskTraits};

/// Checks a start.
pub fn check(world: &SimWorld, start: &StartAttempt, started: ObservedStart) -> CheckResult {
    let first = world.oracle.first_of(start.task, start.epoch);
    let starts = world.oracle.starts.get(&start.task).into_iter().flatten();
    let mut copied = starts.filter(|other| other.epoch == first && first != start.epoch && !start.spec.speculative);
    let Some(copied) = copied.next() else { return Ok(()) };
    let [there, here] = [copied.device, started.device].map(|device| &world.devices[device].capacity);
    let unconfined = [there, here].iter().filter(|has| has.enforces.is_empty()).count();
    let has_ended = world.devices[copied.device].executor.of(start.task).any(|(_, run)| run.is_delivering);
    let why = if start.spec.requirements.requires_gpu {
        "it uses a GPU"
    } else if TaskTraits::of(&start.spec).grant.is_some() && (start.spec.side_effects || !has_ended) {
        "it has a grant"
    } else if start.spec.side_effects && unconfined > usize::from(has_ended) {
        "a sandbox is missing"
    } else {
        return Ok(());
    };
    Err(format!("d{} copies {} from d{}, but {why}", started.device, world.names.t(start.task), copied.device))
}
