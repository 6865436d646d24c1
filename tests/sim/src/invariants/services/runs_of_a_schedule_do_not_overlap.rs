//! Without faults, no run of a schedule is submitted while another one runs, whether it is due or a user starts it.

use crate::class::FaultClass;
use crate::invariants::CheckResult;
use crate::world::SimWorld;

/// Checks before a device submits a run.
pub fn check(world: &SimWorld, device: usize, script: usize) -> CheckResult {
    let is_running = |task| world.devices.iter().any(|it| it.executor.runs.keys().any(|(running, _)| running == task));
    let mut others = world.tasks.iter().filter(|(other, _)| world.run_of(**other).is_some_and(|run| run != script));
    match others.find(|(_, task)| is_running(*task)).filter(|_| world.plan.class == FaultClass::None) {
        Some((other, _)) => Err(format!("d{device} submits t{script} while t{other} runs")),
        None => Ok(()),
    }
}
