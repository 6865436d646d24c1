//! Without faults, a task starts on a device that would run it in another way only if no updated one fits.

use crate::invariants::CheckResult;
use crate::oracle::ObservedStart;
use crate::workload::preferred_permission;
use crate::world::SimWorld;
use rc_scheduler::StartAttempt;

/// Checks before an attempt starts.
pub fn check(world: &SimWorld, start: &StartAttempt, started: ObservedStart) -> CheckResult {
    let has = &world.devices[started.device].capacity.permissions;
    let is_older = preferred_permission(&start.spec, &[]).is_some_and(|it| !has.contains(it));
    let updated_has = world.devices.last().and_then(|it| it.capacity.memory_available_bytes);
    if is_older && start.spec.requirements.min_memory_bytes <= updated_has {
        return Err(format!(
            "{} starts on d{}, although an updated device fits",
            world.names.t(start.task),
            started.device
        ));
    }
    Ok(())
}
