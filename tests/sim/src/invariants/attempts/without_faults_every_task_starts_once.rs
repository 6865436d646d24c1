//! Without faults, each task starts as often as its script has attempts and ends as the script says, also if a client
//! repeats a keyed submit.

use crate::invariants::CheckResult;
use crate::workload::TaskScript;
use crate::world::SimWorld;
use rc_scheduler::{Status, TaskId};

/// Checks a run without faults after everything has settled.
pub fn check(world: &SimWorld) -> CheckResult {
    if !world.plan.class.is_calm() || world.has_service() {
        return Ok(());
    }
    for (task, accepted) in &world.oracle.accepted {
        let disturbed = |task: &TaskId| world.oracle.cancels.contains_key(task) || world.oracle.reopens.contains(task);
        let script = &world.scripts[accepted.script];
        if script.spoilt_on.is_some() || script.blames.is_some() || script.rejected_by.is_some() {
            continue;
        }
        let after = &script.spec.after;
        if world.oracle.again.contains(task) && after.is_empty() {
            began_again(world, *task, script)?;
        }
        if disturbed(task) || after.iter().any(|dep| disturbed(dep) || !world.oracle.accepted.contains_key(dep)) {
            continue;
        }
        let name = world.names.t(*task);
        let starts = starts(world, *task);
        let told =
            |task: &TaskId| world.oracle.told.get(&(*task, 0)).and_then(|told| told.first()).map(|told| told.status);
        if after.iter().any(|dep| told(dep) != Some(Status::Completed)) {
            if starts != 0 || told(task) != Some(Status::Failed) {
                return Err(format!(
                    "{name} depends on a failed task, was started {starts} times and is {:?}",
                    told(task)
                ));
            }
            continue;
        }
        // A lease may be recalled while its data travels.
        let may_move =
            script.hunger_bytes.or(script.transfer).is_some() && script.spec.task_type == crate::workload::COMMAND;
        if starts != script.attempts() as usize && script.fails_on.or(script.unable_on).is_none() && !may_move {
            return Err(format!("{name} has {} attempts but was started {starts} times", script.attempts()));
        }
        let end = told(task);
        if end != Some(script.end()) {
            return Err(format!("{name} should be {} but was reported as {end:?}", script.end()));
        }
    }
    Ok(())
}

/// How often it was started, not counting copies.
fn starts(world: &SimWorld, task: TaskId) -> usize {
    let starts = world.oracle.starts.get(&task).into_iter().flatten();
    starts.filter(|start| !world.oracle.copies.contains_key(&(task, start.epoch))).count()
}

/// Checks a retried task: in each round it started as often as its script has attempts, unless it was cancelled, and
/// ended as the script says.
fn began_again(world: &SimWorld, task: TaskId, script: &TaskScript) -> CheckResult {
    let last = world.oracle.told.range((task, 0)..=(task, u32::MAX)).next_back();
    let Some((round, end)) = last.and_then(|((_, round), told)| Some((*round, told.last()?.status))) else {
        return Err(format!("{} was retried and has not ended", world.names.t(task)));
    };
    let starts = starts(world, task);
    let most = (round as usize + 1) * script.attempts() as usize;
    if end != script.end() || (!world.oracle.cancels.contains_key(&task) && starts != most) {
        return Err(format!(
            "{} was retried and should be {}: {end}, after {starts} starts",
            world.names.t(task),
            script.end()
        ));
    }
    Ok(())
}
