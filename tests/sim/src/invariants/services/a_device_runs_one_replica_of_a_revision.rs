//! No replica starts beside another one of its revision, or beside any other one if they share files or a port.

use crate::invariants::CheckResult;
use crate::oracle::ObservedStart;
use crate::world::SimWorld;
use rc_scheduler::StartAttempt;
use rc_scheduler::service::ReplicaId;

/// Checks before an attempt starts.
pub fn check(world: &SimWorld, start: &StartAttempt, started: ObservedStart) -> CheckResult {
    let Some(new) = ReplicaId::of(&start.spec) else { return Ok(()) };
    let shares = world.has_fixed_port() || start.spec.required_permissions.contains("write_files");
    let mut others = world.devices[started.device].executor.runs.values().filter_map(|run| world.replica_of(run));
    match others.find(|other| *other != new && (shares || other.revision == new.revision)) {
        Some(other) => Err(format!("d{} starts {new} beside {other}", started.device)),
        None => Ok(()),
    }
}
