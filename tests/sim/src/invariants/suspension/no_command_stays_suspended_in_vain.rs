//! A suspended command resumes when its device has a slot for it. It gives way when its copy has overtaken it, or when
//! the device needs its memory (rules 27d to 27f).

use crate::class::FaultClass;
use crate::clock::{SECOND, TrueMicros};
use crate::invariants::CheckResult;
use crate::world::{AttemptProgress, SimWorld};

/// The work that a fast copy does until its holder has listed it and the list has arrived.
const LEAD_MAX: TrueMicros = 12 * SECOND;
/// In the scenes, memory becomes short early in a suspension, and few commands have to give way.
const FREES_MEMORY_WITHIN: TrueMicros = 40 * SECOND;

/// Checks all attempts periodically, in runs in which no device is isolated.
pub fn check(world: &SimWorld) -> CheckResult {
    if world.plan.class != FaultClass::Owners {
        return Ok(());
    }

    for attempt in world.attempts() {
        if let Some(text) = objection(world, &attempt) {
            return Err(format!("{} is suspended on d{}, but {text}", world.names.t(attempt.task), attempt.device));
        }
    }
    Ok(())
}

fn objection(world: &SimWorld, attempt: &AttemptProgress<'_>) -> Option<&'static str> {
    let holder = &world.devices[attempt.device];
    let waited = world.now - holder.executor.suspended.get(&(attempt.task, attempt.epoch))?.suspended_at?;

    let has_slot = holder.executor.runs.len() < holder.capacity.max_concurrent_tasks as usize;
    if has_slot && !holder.is_resting() && holder.heat.since.is_none() {
        return Some("a slot is free");
    }
    if holder.is_short_of_memory() && waited > FREES_MEMORY_WITHIN {
        return Some("memory is short");
    }

    let reports =
        |rival: &AttemptProgress<'_>| world.devices[rival.device].suspends() && rival.run.suspended_at.is_none();
    let is_overtaken = world.rivals_of(attempt).filter(reports).any(|rival| rival.work > attempt.work + LEAD_MAX);
    (is_overtaken && waited > LEAD_MAX).then_some("its rival is far ahead")
}
