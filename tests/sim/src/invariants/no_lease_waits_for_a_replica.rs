//! A device keeps no lease that could start only after a replica has ended, because all other leases would wait, too.

use super::CheckResult;
use crate::world::SimWorld;
use rc_scheduler::service::is_replica;

/// Checks all devices, periodically.
pub fn check(world: &SimWorld) -> CheckResult {
    for (device, it) in world.devices.iter().enumerate().filter(|_| world.plan.class.is_calm() && world.has_service()) {
        let Some(view) = it.core.as_ref().map(|core| core.view()) else { continue };
        let running = view.running().count() as u32;
        let is_stuck = view.own().queued_tasks > 0 && (1..it.capacity.max_concurrent_tasks).contains(&running);
        if is_stuck && view.running().all(|(task, _)| view.spec(task).is_some_and(is_replica)) {
            return Err(format!("a lease waits on d{device}, which has a free slot and runs only replicas"));
        }
    }
    Ok(())
}
