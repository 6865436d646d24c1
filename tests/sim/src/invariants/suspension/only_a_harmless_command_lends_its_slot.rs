//! A command that is suspended for another task holds nothing that others may wait for, and its device has the memory
//! and the owner's leave for both. Only an owner's number of tasks calls for such a suspension. No task starts in the
//! slot of a more urgent one (rule 27f).

use crate::class::FaultClass;
use crate::clock::SECOND;
use crate::invariants::CheckResult;
use crate::oracle::ObservedStart;
use crate::workload::COMMAND;
use crate::world::SimWorld;
use rc_scheduler::{StartAttempt, TaskId};
use std::cmp::Ordering;

/// Checks an attempt that is about to be suspended, in runs in which no device is isolated.
pub fn check(world: &SimWorld, device: usize, task: TaskId) -> CheckResult {
    let holder = &world.devices[device];
    if world.plan.class != FaultClass::Owners || holder.is_resting() {
        return Ok(());
    }
    let Some(lender) = world.attempts().find(|it| it.device == device && it.task == task) else { return Ok(()) };

    let why = if !holder.capacity.has_task_limit() {
        "the owner has set no number of tasks"
    } else if lender.spec.task_type != COMMAND || lender.ran < 2 * SECOND {
        "it is no long command"
    } else if lender.spec.required_permissions.iter().any(|permission| permission != "checkpoint") {
        "it has a grant, a cache, a terminal or pipes"
    } else if lender.spec.requirements.requires_gpu || lender.spec.requirements.exclusive {
        "it has a GPU or the whole device"
    } else if holder.capacity.max_concurrent_tasks == 1 {
        "the owner allows one task"
    } else if holder.is_short_of_memory() {
        "memory is short"
    } else {
        return Ok(());
    };
    Err(format!("d{device} lends the slot of {}, but {why}", world.names.t(task)))
}

/// Checks a start against the attempts that were suspended at the same moment.
pub fn starts(world: &SimWorld, start: &StartAttempt, started: ObservedStart) -> CheckResult {
    if world.plan.class != FaultClass::Owners {
        return Ok(());
    }

    let lenders = world.attempts().filter(|it| it.device == started.device && it.suspended_for == Some(0));
    let Some(lender) = lenders.min_by_key(|lender| lender.spec.priority) else { return Ok(()) };
    let is_single = lender.spec.extra.is_empty();
    let why = match lender.spec.priority.cmp(&start.spec.priority) {
        Ordering::Greater => "is more urgent",
        Ordering::Equal if is_single => "is a job with one slot",
        Ordering::Equal if lender.spec.extra == start.spec.extra => "belongs to the same job",
        _ => return Ok(()),
    };
    Err(format!("{} takes the slot of {}, which {why}", world.names.t(start.task), world.names.t(lender.task)))
}
