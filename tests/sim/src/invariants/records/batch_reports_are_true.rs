//! Answers about a batch are true, whichever device accepted it and whichever are away: its tasks belong to it, every
//! end counted was decided, and if all members answered, no task is missing and every reported end on a disk is known.
//! After all faults have ended, all devices agree, also with what is read of each task.

use crate::clock::TrueMicros;
use crate::invariants::CheckResult;
use crate::oracle::{ObservedEnd, status_of};
use crate::world::SimWorld;
use rc_scheduler::{CommandReply, Fact, FactKey, Status, TaskId};

/// A round and its final status.
type RoundEnd = (u32, Status);

/// The knowledge about a batch at the time when a client asked about it.
#[derive(Clone, Debug, Default)]
pub struct BatchSnapshot {
    at: TrueMicros,
    /// By place: the accepted task, and the end of its latest round if it was reported and is on a disk.
    accepted: Vec<Option<(TaskId, Option<RoundEnd>)>>,
}

/// Notes what is known before the query.
pub fn asked(world: &SimWorld, first: usize) -> BatchSnapshot {
    let known = |script: usize| accepted(world, script).map(|task| (task, end(world, task)));
    let accepted = (first..=first + world.scripts[first].batch).map(known).collect();
    BatchSnapshot { at: world.now, accepted }
}

/// The task of a script, if its client knows that it is accepted.
fn accepted(world: &SimWorld, script: usize) -> Option<TaskId> {
    world.tasks.get(&script).copied().filter(|task| world.oracle.accepted.contains_key(task))
}

/// The latest round of a task known to any device.
fn round(world: &SimWorld, task: TaskId) -> u32 {
    let of = |fact: &Fact| match fact {
        Fact::Reopened(reopened) => Some(reopened.round),
        _ => None,
    };
    let on_disk = world.devices.iter().filter_map(|device| device.disk.facts(task).filter_map(of).max());
    let cores = world.devices.iter().filter_map(|device| device.core.as_ref());
    let here = cores.filter_map(|core| core.view().record(task).map(|record| record.resolve().round));
    on_disk.chain(here).max().unwrap_or(0)
}

/// The reported end of its latest round, if some disk has its commit.
fn end(world: &SimWorld, task: TaskId) -> Option<RoundEnd> {
    let mut told = world.oracle.told.range((task, 0)..=(task, u32::MAX)).flat_map(|(_, told)| told);
    let is_committed = |told: &&ObservedEnd| {
        let key = FactKey::Committed(told.settled.round, told.settled.term, told.settled.by);
        world.devices.iter().any(|device| device.disk.has(task, &key))
    };
    let latest = round(world, task);
    told.find(|told| told.settled.round == latest && is_committed(told)).map(|told| (latest, told.status))
}

/// Checks an answer about the batch that starts with script `first`. Returns the statuses if all members answered.
pub fn check(
    world: &SimWorld,
    device: usize,
    first: usize,
    asked: &BatchSnapshot,
    reply: &CommandReply,
) -> Result<Option<Vec<Option<Status>>>, String> {
    let say = |text: String| {
        Err(format!("d{device}, asked at {} µs for the report of the batch of t{first}: {text}", asked.at))
    };
    let (found, silent) = match reply {
        CommandReply::Batch { found, silent } => (found, silent),
        CommandReply::NotFound
            if asked.accepted.iter().flatten().any(|(task, _)| !world.oracle.purged.contains_key(task)) =>
        {
            return say("no member has it".to_owned());
        }
        _ => return Ok(None),
    };
    if found.statuses.len() != world.scripts[first].batch + 1 {
        return say(format!("{} tasks", found.statuses.len()));
    }
    for (index, task) in &found.tasks {
        if world.tasks.get(&(first + *index as usize)).is_some_and(|known| known != task) {
            return say(format!("{} is listed at position {index}", world.names.t(*task)));
        }
    }
    for (known, status) in asked.accepted.iter().zip(&found.statuses) {
        let Some((task, end)) = known else { continue };
        let name = world.names.t(*task);
        let ended = status.filter(|status| status.is_terminal());
        if let Some(end) = ended.filter(|end| !was_decided(world, *task, *end)) {
            return say(format!("{name} is reported as {end}, but no device decided that"));
        }
        if !silent.is_empty() || world.oracle.purged.contains_key(task) {
            continue;
        }
        if status.is_none() {
            return say(format!("{name} is reported as missing, but every member has answered"));
        }
        // It may have been retried meanwhile.
        let end = end.filter(|(latest, end)| *status != Some(*end) && round(world, *task) == *latest);
        if let Some((_, end)) = end {
            return say(format!("{name} is reported as {status:?}, but was known to be {end} before"));
        }
    }
    Ok(silent.is_empty().then(|| found.statuses.clone()))
}

fn was_decided(world: &SimWorld, task: TaskId, end: Status) -> bool {
    let decided = world.oracle.settlements.get(&task).into_iter().flatten();
    decided.map(|(settled, _)| status_of(&settled.verdict)).any(|status| status == end)
}

/// Checks the final answer of every device.
pub fn answers(world: &SimWorld) -> CheckResult {
    for (first, script) in world.scripts.iter().enumerate().filter(|(_, script)| !script.asks.is_empty()) {
        if accepted(world, first).is_none_or(|task| world.oracle.purged.contains_key(&task)) {
            continue;
        }
        for device in (0..world.n()).filter(|i| world.devices[*i].core.is_some() && !world.forgetful[*i]) {
            let Some(statuses) = world.batch_reads.get(&(first, device)) else {
                return Err(format!("d{device} never gave a complete report of the batch of t{first}"));
            };
            for (index, status) in (first..=first + script.batch).zip(statuses) {
                let Some(task) = accepted(world, index) else { continue };
                let read = world.reads.get(&(task, device)).copied();
                if *status != read && !world.oracle.purged.contains_key(&task) {
                    return Err(format!(
                        "t{index} is {status:?} in its batch at d{device}, but {read:?} when read alone"
                    ));
                }
            }
        }
    }
    Ok(())
}
