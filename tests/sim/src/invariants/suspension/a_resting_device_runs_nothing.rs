//! A resting device uses no CPU time, and keeps only commands that would lose their work by moving (rule 27d).

use crate::clock::SECOND;
use crate::invariants::CheckResult;
use crate::workload::COMMAND;
use crate::world::{AttemptProgress, AttemptStage, SimWorld};

/// Whether an attempt stays on a device that begins to rest.
pub(crate) fn stays(attempt: &AttemptProgress<'_>) -> bool {
    let permissions = &attempt.spec.required_permissions;
    attempt.spec.task_type == COMMAND
        && attempt.run.stage == AttemptStage::Running
        && !["checkpoint", "terminal", "pipes"].iter().any(|word| permissions.contains(*word))
}

/// Checks all attempts, periodically.
pub fn check(world: &SimWorld) -> CheckResult {
    for attempt in world.attempts() {
        let holder = &world.devices[attempt.device];
        let rests = holder.is_resting() && holder.paused.is_some_and(|since| world.now - since > SECOND);
        if rests && holder.is_awake() && !(stays(&attempt) && attempt.suspended_for.is_some()) {
            let verb = if attempt.suspended_for.is_some() { "keeps" } else { "runs" };
            return Err(format!("d{} rests and {verb} {}", attempt.device, world.names.t(attempt.task)));
        }
    }
    Ok(())
}
