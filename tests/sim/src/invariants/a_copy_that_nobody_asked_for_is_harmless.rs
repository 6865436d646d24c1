//! A task that did not ask for copies gets one only on a device that is at least twice as fast. It needs no GPU, and if
//! it has side effects, a sandbox keeps it from them on both devices.

use super::CheckResult;
use crate::oracle::ObservedStart;
use crate::world::SimWorld;
use rc_scheduler::StartAttempt;

/// Checks a start.
pub fn check(world: &SimWorld, start: &StartAttempt, started: ObservedStart) -> CheckResult {
    let first = world.oracle.first_of(start.task, start.epoch);
    let starts = world.oracle.starts.get(&start.task).into_iter().flatten();
    let mut copied = starts.filter(|other| other.epoch == first && first != start.epoch && !start.spec.speculative);
    let Some(copied) = copied.next() else { return Ok(()) };
    let [there, here] = [copied.device, started.device].map(|device| &world.devices[device].capacity);
    let why = if start.spec.requirements.requires_gpu {
        "it uses a GPU"
    } else if start.spec.side_effects && (there.enforces.is_empty() || here.enforces.is_empty()) {
        "one of them has no sandbox"
    } else if here.speed_permille < there.speed_permille.map(|speed| 2 * speed) {
        "it is not much faster"
    } else {
        return Ok(());
    };
    Err(format!("d{} copies {} from d{}, but {why}", started.device, world.names.t(start.task), copied.device))
}
