//! An attempt with a volume starts only on the device that lists it and beside no other one that has it, and is stopped
//! when the device no longer lists it.

use crate::invariants::CheckResult;
use crate::oracle::ObservedStart;
use crate::world::SimWorld;
use rc_scheduler::StartAttempt;
use rc_scheduler::volume::volume_permission;

/// Checks before an attempt starts. The scenes leave an attempt time to stop before another device lists its volume.
pub fn check(world: &SimWorld, start: &StartAttempt, started: ObservedStart) -> CheckResult {
    let Some(volume) = volume_permission(&start.spec) else { return Ok(()) };
    if !world.devices[started.device].capacity.permissions.contains(volume) {
        return Err(format!("d{} starts a task without its volume", started.device));
    }

    let has_it = |script: usize| volume_permission(&world.scripts[script].spec) == Some(volume);
    match world.devices.iter().position(|device| device.executor.runs.values().any(|run| has_it(run.script))) {
        Some(other) => Err(format!("d{} starts a task with the volume that one on d{other} has", started.device)),
        None => Ok(()),
    }
}
