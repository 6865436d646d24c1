//! Without faults, a command does not start on a slow device while one that is many times as fast runs nothing.

use crate::class::FaultClass;
use crate::invariants::CheckResult;
use crate::oracle::ObservedStart;
use crate::world::SimWorld;
use rc_scheduler::StartAttempt;

/// Checks a start. Only scenes have devices that advertise a speed.
pub fn check(world: &SimWorld, start: &StartAttempt, started: ObservedStart) -> CheckResult {
    let speed = |device: usize| world.devices[device].capacity.speed_permille;
    let Some(here) = speed(started.device).filter(|_| world.plan.class == FaultClass::None) else { return Ok(()) };
    let is_better = |other: &usize| speed(*other) >= Some(4 * here) && world.devices[*other].executor.runs.is_empty();
    match (0..world.n()).find(is_better) {
        Some(idle) => {
            Err(format!("d{} starts {}, while the fast d{idle} is idle", started.device, world.names.t(start.task)))
        }
        None => Ok(()),
    }
}
