//! An attempt starts only after all dependencies of its task have completed, and gets the results that it uses.

use super::CheckResult;
use crate::oracle::ObservedStart;
use crate::world::SimWorld;
use rc_scheduler::{StartAttempt, TaskId, TaskVerdict};

/// Checks a start.
pub fn check(world: &SimWorld, start: &StartAttempt, started: ObservedStart) -> CheckResult {
    let name = || format!("d{} starts {}", started.device, world.names.t(start.task));
    let results = |dep: &TaskId| {
        let settled = world.oracle.settlements.get(dep).into_iter().flatten();
        settled.filter_map(|(settled, _)| match settled.verdict {
            TaskVerdict::Result(epoch) => Some(epoch),
            _ => None,
        })
    };
    if let Some(dep) = start.spec.after.iter().find(|dep| results(dep).next().is_none()) {
        return Err(format!("{}, but {} has no result", name(), world.names.t(*dep)));
    }
    let used: Vec<TaskId> = start.spec.uses.iter().map(|place| start.spec.after[*place as usize]).collect();
    let given: Vec<TaskId> = start.inputs.iter().map(|(dep, _)| *dep).collect();
    if used != given {
        return Err(format!("{} with {} results of {}", name(), given.len(), used.len()));
    }
    for (dep, body) in &start.inputs {
        let text = String::from_utf8_lossy(body);
        // An attempt names the lease under which it started.
        let began = |epoch| world.oracle.began.get(&(*dep, epoch)).copied().unwrap_or(epoch);
        if !results(dep).any(|epoch| text.ends_with(&format!("\"epoch\":\"{}\"}}", began(epoch)))) {
            return Err(format!("{} with {text:?} as the result of {}", name(), world.names.t(*dep)));
        }
    }
    Ok(())
}
