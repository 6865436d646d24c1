//! Two devices run a task at once only as an attempt and its one copy: without network cuts, earlier holders have let
//! go before. A coordinator makes one copy per attempt, and another only if no device started the first.

use crate::class::FaultClass;
use crate::invariants::CheckResult;
use crate::oracle::ObservedStart;
use crate::world::{AttemptStage, SimWorld};
use rc_scheduler::{Epoch, StartAttempt, TaskId};

/// Checks the lease of a copy.
pub fn leased(world: &SimWorld, granter: usize, task: TaskId, epoch: Epoch) -> CheckResult {
    let all = &world.oracle.copies;
    let Some(this) = all.get(&(task, epoch)) else { return Ok(()) };
    let other = all.range((task, Epoch(0))..=(task, Epoch(u64::MAX))).find(|((_, other), copy)| {
        let of_same = copy.first == this.first
            || (copy.attempt == this.attempt
                && !world.oracle.reopens.contains(&task)
                && world.oracle.leases.get(&(task, *other)).is_some_and(|lease| lease.device == granter));
        *other != epoch && of_same && !was_handed_back(world, task, *other)
    });
    match other {
        Some(((_, other), _)) => Err(format!(
            "d{granter} leases a copy of attempt {} of {} as {epoch}, but had already leased one as {other}",
            this.attempt,
            world.names.t(task)
        )),
        None => Ok(()),
    }
}

/// Whether its holder closed it before it started. A backup may also have been given up later (rule 28e).
fn was_handed_back(world: &SimWorld, task: TaskId, epoch: Epoch) -> bool {
    let open = world.oracle.open.values().any(|leases| leases.contains(&(task, epoch)));
    let began = world.oracle.starts.get(&task).is_some_and(|starts| starts.iter().any(|start| start.epoch == epoch));
    let has_asked = world.names.script(task).is_some_and(|script| world.scripts[script].spec.speculative);
    !(open || began && has_asked)
}

/// Checks a start.
pub fn check(world: &SimWorld, start: &StartAttempt, started: ObservedStart) -> CheckResult {
    // An isolated device continues attempts that may run twice.
    if !world.plan.class.is_calm()
        && !matches!(world.plan.class, FaultClass::CrashOne | FaultClass::PowerOne | FaultClass::Owners)
    {
        return Ok(());
    }
    let first = world.oracle.first_of(start.task, start.epoch);
    for (index, device) in world.devices.iter().enumerate() {
        let other = device.executor.of(start.task).find(|(epoch, run)| {
            *epoch != start.epoch
                && run.stage != AttemptStage::Stopping
                && device.is_awake()
                && world.oracle.first_of(start.task, *epoch) != first
        });
        if let Some((epoch, _)) = other {
            return Err(format!(
                "d{} starts {} under lease {}, while d{index} runs it under {epoch}; neither is a copy",
                started.device,
                world.names.t(start.task),
                start.epoch
            ));
        }
    }
    Ok(())
}
