//! Every attempt with side effects, except a command without a grant, writes to a resource as soon as it runs, with the manual's recipe: the write counts
//! unless one with a higher token was there before. In the end, the result of a completed task is that of the attempt
//! whose write the resource has kept. Only after a split may this be an attempt that failed or was lost.

use crate::invariants::CheckResult;
use crate::invariants::an_older_attempt_wins_only_with_more_work::is_unfenced;
use crate::oracle::FencedWrite;
use crate::world::SimWorld;
use rc_scheduler::{Epoch, Fact, FactRecord, LeaseEnd, StopReason, TaskId, TaskVerdict};

/// Successful outcomes in the normal form of a record.
const SUCCESSES_MAX: usize = 4;

/// The token that the attempt under a lease was started with. A copy is a part of the attempt that it copies.
fn token(world: &SimWorld, task: TaskId, epoch: Epoch) -> Epoch {
    let epoch = world.oracle.first_of(task, epoch);
    world.oracle.began.get(&(task, epoch)).copied().unwrap_or(epoch)
}

/// The attempt under a lease writes.
pub fn write(world: &mut SimWorld, task: TaskId, epoch: Epoch) {
    if world.names.script(task).is_some_and(|script| is_unfenced(&world.scripts[script].spec)) {
        return;
    }

    let token = token(world, task, epoch);
    if world.oracle.resource.get(&task).is_none_or(|kept| kept.token <= token) {
        world.oracle.resource.insert(task, FencedWrite { token, was_overruled: false });
    }
}

/// Notes if an attempt is stopped because its device knows a result.
pub fn stopped(world: &mut SimWorld, device: usize, task: TaskId, token: Epoch, why: StopReason) {
    let record = world.devices[device].core.as_ref().and_then(|core| core.view().record(task));
    let settled = record.and_then(|record| record.resolve().settled);
    let has_result = settled.is_some_and(|settled| matches!(settled.verdict, TaskVerdict::Result(_)));
    if let Some(kept) = world.oracle.resource.get_mut(&task).filter(|kept| kept.token == token) {
        kept.was_overruled |= has_result && why == StopReason::Superseded && !world.devices[device].disk.is_busy();
    }
}

/// Checks the results after everything has settled.
pub fn check(world: &SimWorld) -> CheckResult {
    // After its purge, a key names another task.
    for (task, kept) in world.oracle.resource.iter().filter(|(task, _)| !world.oracle.purged.contains_key(task)) {
        for device in (0..world.n()).filter(|device| !world.is_gone(*device) && !world.forgetful[*device]) {
            let record = FactRecord::from_facts(world.devices[device].disk.facts(*task).cloned());
            let Some(TaskVerdict::Result(result)) = record.resolve().settled.map(|settled| &settled.verdict) else {
                continue;
            };
            let success = |fact: &Fact| match fact {
                Fact::Closed(f) if matches!(&f.close, LeaseEnd::Finished(outcome) if outcome.is_ok()) => Some(f.epoch),
                _ => None,
            };
            let successes: Vec<_> = record.facts().filter_map(success).map(|ok| token(world, *task, ok)).collect();
            let counts = world.plan.class.is_strict() || kept.was_overruled || successes.contains(&kept.token);
            if counts && token(world, *task, *result) != kept.token && successes.len() < SUCCESSES_MAX {
                let name = world.names.t(*task);
                return Err(format!("{name} has the result of {result} on d{device}, but the write of {}", kept.token));
            }
        }
    }
    Ok(())
}
