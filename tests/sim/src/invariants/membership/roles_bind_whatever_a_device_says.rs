//! No device leases a task to a device that may not run any, or stores a task of one that may not submit any. Only devices
//! with both rights are in replica sets and coordinate tasks of others.

use crate::invariants::CheckResult;
use crate::world::SimWorld;
use rc_membership::{CertifiedRights, DeviceStanding};
use rc_scheduler::{DeviceId, Fact, TaskId};

/// Checks a fact before a device writes it.
pub fn check(world: &SimWorld, device: usize, task: TaskId, fact: &Fact) -> CheckResult {
    let lacks = |id: DeviceId, right: CertifiedRights| {
        let of = world.names.index(id).filter(|of| *of != device);
        of.filter(|of| matches!(world.standing(device, *of), DeviceStanding::In(rights) if !rights.has(right)))
    };
    let name = world.names.t(task);
    match fact {
        Fact::Submitted(submitted) => match lacks(submitted.by, CertifiedRights::SUBMIT) {
            Some(of) => Err(format!("d{device} stores {name}, which d{of} had no right to submit")),
            None => Ok(()),
        },
        Fact::Leased(lease) if lease.by == world.devices[device].id => {
            if let Some(to) = lacks(lease.to, CertifiedRights::RUN) {
                return Err(format!("d{device} leases {name} to d{to}, which may not run it"));
            }
            let core = world.devices[device].core.as_ref();
            let facts =
                core.and_then(|core| core.view().record(task)).into_iter().flat_map(rc_scheduler::FactRecord::facts);
            let is_own = facts.into_iter().any(|fact| matches!(fact, Fact::Submitted(f) if f.by == lease.by));
            let lacks_own =
                matches!(world.standing(device, device), DeviceStanding::In(own) if !own.has(CertifiedRights::WORKER));
            if lacks_own && !is_own && !world.certified.boasts[device] {
                return Err(format!("d{device} coordinates {name}, but may not"));
            }
            let set = core.map(|core| core.view().replica_set(task));
            match set.into_iter().flatten().find_map(|id| lacks(id, CertifiedRights::WORKER)) {
                Some(of) => Err(format!("d{of} is in the replica set of {name}, but may not store it")),
                None => Ok(()),
            }
        }
        _ => Ok(()),
    }
}
