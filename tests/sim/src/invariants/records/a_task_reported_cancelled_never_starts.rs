//! A task reported as `cancelled` does not start afterwards, unless the device that leased or started it was cut off
//! from every disk with the decision.

use crate::invariants::CheckResult;
use crate::oracle::ObservedStart;
use crate::world::SimWorld;
use rc_scheduler::{StartAttempt, Status};

/// Checks a start.
pub fn check(world: &SimWorld, start: &StartAttempt, started: ObservedStart) -> CheckResult {
    let last = world
        .oracle
        .told
        .range((start.task, 0)..=(start.task, u32::MAX))
        .next_back()
        .and_then(|(_, told)| told.iter().find(|told| told.status == Status::Cancelled));
    let Some(told) = last else { return Ok(()) };
    if rc_scheduler::service::is_replica(&start.spec) && world.oracle.purged.contains_key(&start.task) {
        // Its service has grown again, and the key names another task.
        return Ok(());
    }
    let core = world.devices[started.device].core.as_ref();
    let round = core.and_then(|core| core.view().record(start.task).map(|record| record.resolve().round));
    if round > Some(told.settled.round) {
        // It was retried since.
        return Ok(());
    }
    let lease = world.oracle.leases.get(&(start.task, start.epoch));
    let leased_apart = lease.is_none_or(|lease| lease.at < told.at || lease.contacts.and(told.holders).is_empty());
    let started_apart = started.contacts.and(told.holders).is_empty();
    if !world.plan.class.is_strict() && leased_apart && started_apart {
        return Ok(());
    }
    if told.claimed < 2 && world.n() > 1 && !world.plan.class.is_calm() {
        return Ok(());
    }
    Err(format!(
        "{} was reported as cancelled by d{} at {} µs on disks {:b}, but d{} starts it under lease {} (contacts {:b})",
        world.names.t(start.task),
        told.device,
        told.at,
        told.holders.0,
        started.device,
        start.epoch,
        started.contacts.0
    ))
}
