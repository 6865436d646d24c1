//! While one device leaves and returns, the others work as if it had been switched off: none of their attempts gives way,
//! their tasks complete, and they get no run of a schedule that they have left out.

use crate::invariants::CheckResult;
use crate::oracle::ObservedStart;
use crate::world::{PROGRAM_START, SimWorld};
use rc_scheduler::{StartAttempt, Status, StopReason, TaskId};

/// The device that leaves during a task's life, if the scene says so.
fn away(world: &SimWorld, task: TaskId) -> Option<usize> {
    world.scripts[world.names.script(task)?].away
}

/// Checks an attempt that is told to stop.
pub fn check(world: &SimWorld, device: usize, task: TaskId, why: StopReason) -> CheckResult {
    // The keepers of a service cancel its replicas when a user changes it.
    let is_kept = world.names.script(task).is_some_and(|script| world.scripts[script].in_service.is_some());
    // Two coordinators may start a replica twice while the split ends; one of the two has served nobody.
    let is_new =
        is_kept && world.devices[device].executor.of(task).all(|(_, run)| world.now < run.started + PROGRAM_START);
    match away(world, task).filter(|away| *away != device && !world.healed && !is_new) {
        Some(away) if !is_kept || why == StopReason::Superseded => {
            Err(format!("d{device} stops {} ({why:?}), although only d{away} was away", world.names.t(task)))
        }
        _ => Ok(()),
    }
}

/// Checks before an attempt starts. A device with company cannot tell that it is the one that left.
pub fn starts(world: &SimWorld, start: &StartAttempt, started: ObservedStart) -> CheckResult {
    let is_run = |script: usize| world.scripts[script].due.is_some();
    let runs_beside = world.devices[started.device].executor.runs.values().any(|run| is_run(run.script));
    let is_alone = away(world, start.task).is_some() && world.n() <= 3;
    match world.names.script(start.task) {
        Some(script) if is_run(script) && is_alone && runs_beside => {
            Err(format!("t{script} starts beside another run"))
        }
        _ => Ok(()),
    }
}

/// Checks after everything has settled.
pub fn ended(world: &SimWorld) -> CheckResult {
    for ((task, device), status) in world.reads.iter().filter(|((task, _), _)| !world.oracle.purged.contains_key(task))
    {
        let Some(script) = world.names.script(*task).map(|script| &world.scripts[script]) else { continue };
        let is_meant = script.in_service.is_none() && (script.due.is_none() || world.oracle.starts.contains_key(task));
        if script.away.is_some() && is_meant && *status != Status::Completed {
            return Err(format!("{} is {status} on d{device}", world.names.t(*task)));
        }
    }
    Ok(())
}
