//! A holder that returns with the successful end of its lease on disk is heard before the task is leased again.

use crate::class::FaultClass;
use crate::invariants::CheckResult;
use crate::world::SimWorld;
use rc_scheduler::{Epoch, Fact, LeaseEnd, Liveness, PeerSnapshot, TaskId};

/// Checks a new lease.
pub fn check(world: &SimWorld, granter: usize, task: TaskId, epoch: Epoch) -> CheckResult {
    if !matches!(world.plan.class, FaultClass::CrashOne | FaultClass::PowerOne | FaultClass::Suspend) {
        return Ok(());
    }
    // A copy is made while the original runs, and may just have missed its end.
    if world.oracle.copies.contains_key(&(task, epoch)) {
        return Ok(());
    }
    let Some(((_, last), _)) = world.oracle.leases.range((task, Epoch(0))..(task, epoch)).next_back() else {
        return Ok(());
    };
    let before = [*last, world.oracle.first_of(task, *last)];
    for (index, device) in world.devices.iter().enumerate().filter(|(_, device)| device.is_awake()) {
        let up = |peer: PeerSnapshot| peer.device == device.id && peer.liveness == Liveness::Online;
        let back = world.devices[granter].core.as_ref().is_some_and(|core| core.view().peers().any(up));
        let good = |fact: &Fact| match fact {
            Fact::Closed(f) => {
                f.by == device.id
                    && before.contains(&f.epoch)
                    && matches!(&f.close, LeaseEnd::Finished(end) if end.is_ok())
            }
            _ => false,
        };
        if back && index != granter && device.disk.facts(task).any(good) {
            return Err(format!(
                "d{granter} leases {} as {epoch}, but d{index} has the result of {last} or its copy",
                world.names.t(task)
            ));
        }
    }
    Ok(())
}
