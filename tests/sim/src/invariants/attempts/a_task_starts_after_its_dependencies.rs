//! An attempt starts only after all dependencies of its task have completed, and gets the results that it uses. A
//! task in a lane waits only for their ends.

use crate::invariants::CheckResult;
use crate::oracle::ObservedStart;
use crate::world::SimWorld;
use rc_scheduler::{Capacity, ErrorClass, SettledFact, StartAttempt, TaskId, TaskSpec, TaskVerdict};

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
    let has_made_way = |dep| is_in_lane(&start.spec) && world.oracle.settlements.contains_key(dep);
    if let Some(dep) = start.spec.after.iter().find(|dep| results(dep).next().is_none() && !has_made_way(*dep)) {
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

fn is_in_lane(spec: &TaskSpec) -> bool {
    spec.required_permissions.contains(Capacity::LANES_CAPABILITY)
}

/// Checks an end.
pub fn check_end(world: &SimWorld, task: TaskId, settled: &SettledFact) -> CheckResult {
    if matches!(settled.verdict, TaskVerdict::Failed { class: ErrorClass::DependencyFailed, .. })
        && world.tasks.iter().any(|(script, id)| *id == task && is_in_lane(&world.scripts[*script].spec))
    {
        return Err(format!("{} fails because of the task before it in its lane", world.names.t(task)));
    }
    Ok(())
}
