//! A reported result has the epoch and the device of the attempt that produced it. Its holder has the lease itself, unless
//! the normal form has dropped it.

use crate::invariants::CheckResult;
use crate::world::SimWorld;
use rc_scheduler::{Fact, FactKey, FactRecord, Status, TaskId};

/// Leases in the normal form of a record.
const LEASES_MAX: usize = 8;

/// Checks a record that a client sees.
pub fn check(world: &SimWorld, device: usize, task: TaskId, record: &FactRecord) -> CheckResult {
    if record.resolve().status() != Status::Completed {
        return Ok(());
    }
    let has_closed = |epoch, holder| {
        record.facts().any(|fact| matches!(fact, Fact::Closed(it) if (it.epoch, it.by) == (epoch, holder)))
    };
    let Some(lease) = record.decided_lease().filter(|lease| has_closed(lease.epoch, lease.to)) else {
        return Err(format!("d{device} reports {} as completed, but not by which attempt", world.names.t(task)));
    };

    let is_holder = lease.to == world.devices[device].id && !world.forgetful[device];
    let has_room = record.facts().filter(|fact| matches!(fact, Fact::Leased(_))).count() < LEASES_MAX;
    if is_holder && has_room && record.slot_of(&FactKey::Leased(lease.epoch)).is_none() {
        return Err(format!(
            "d{device} has completed {} under {}, and lacks that lease",
            world.names.t(task),
            lease.epoch
        ));
    }
    Ok(())
}
