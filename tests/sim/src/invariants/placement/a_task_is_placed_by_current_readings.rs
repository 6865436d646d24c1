//! Without faults, a task that needs an idle CPU does not start on a device that other programs keep busy,
//! although the coordinator was not told when they began.

use crate::class::FaultClass;
use crate::invariants::CheckResult;
use crate::oracle::ObservedStart;
use crate::world::SimWorld;
use rc_scheduler::StartAttempt;

/// Checks a start. Scenes fix the load of a device seconds before they submit such a task.
pub fn check(world: &SimWorld, start: &StartAttempt, started: ObservedStart) -> CheckResult {
    match (start.spec.requirements.max_cpu_usage_ppm, world.devices[started.device].load) {
        (Some(most), Some(load)) if load > most && world.plan.class == FaultClass::None => {
            Err(format!("d{} starts {} under a load of {load} ppm", started.device, world.names.t(start.task)))
        }
        _ => Ok(()),
    }
}
