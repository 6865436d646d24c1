//! A holder gives up the work of a command only for a pause, for memory, for a rival with more work, or after a wait
//! as long as that work (rules 27d, 27e).

use super::a_resting_device_runs_nothing::stays;
use crate::class::FaultClass;
use crate::clock::{MS, SECOND, TrueMicros};
use crate::invariants::CheckResult;
use crate::world::{AttemptProgress, SimWorld};
use rc_scheduler::{Epoch, StopReason, TaskId, TaskTraits};

/// A command without a grant may move at once if it has run for less.
const WORK_MIN: TrueMicros = 5 * SECOND;
/// The shortest wait of any other command.
const WAIT_MIN: TrueMicros = 30 * SECOND;
/// Time until a holder knows that a rival has started or ended.
const NEWS_WITHIN: TrueMicros = SECOND;

/// Checks an attempt that is told to stop, in runs in which all holders hear each other.
pub fn check(world: &SimWorld, device: usize, task: TaskId, epoch: Epoch, why: StopReason) -> CheckResult {
    let holder = &world.devices[device];
    if world.plan.class != FaultClass::Owners || why != StopReason::Drained || !holder.suspends() {
        return Ok(());
    }
    let Some(attempt) = world.attempt(device, task, epoch).filter(stays) else { return Ok(()) };
    if holder.reclaimed.is_some() || holder.is_short_of_memory() && attempt.suspended_for.is_some() {
        return Ok(());
    }

    match objection(world, &attempt) {
        Some(text) => Err(format!("d{device} gives up {} after {} µs, but {text}", world.names.t(task), attempt.ran)),
        None => Ok(()),
    }
}

fn objection(world: &SimWorld, attempt: &AttemptProgress<'_>) -> Option<&'static str> {
    let ended = world.oracle.work.range((attempt.task, Epoch(0))..=(attempt.task, Epoch(u64::MAX)));
    let just_ended = ended.filter(|(_, other)| world.now - other.ended < NEWS_WITHIN).map(|(_, other)| other.work);
    if world.rivals_of(attempt).map(|rival| rival.work).chain(just_ended).any(|work| work >= attempt.work) {
        return None;
    }
    if world.rivals_of(attempt).any(|rival| world.now - rival.run.started > NEWS_WITHIN) {
        return Some("its rival has less work");
    }

    let holder = &world.devices[attempt.device];
    let Some(waited) = attempt.suspended_for else { return Some("it is not suspended") };
    if attempt.ran < WORK_MIN && holder.is_resting() && TaskTraits::of(attempt.spec).grant.is_none() {
        return None;
    }
    if waited < attempt.ran.max(WAIT_MIN) {
        return Some("it has not waited long enough");
    }

    let caught_up_wall_ms = holder.clock.read(world.now).wall_ms + attempt.ran / MS;
    let works_before = holder.capacity.blocked_until_wall_ms.values().any(|until| *until < caught_up_wall_ms);
    works_before.then_some("its device will work again sooner")
}
