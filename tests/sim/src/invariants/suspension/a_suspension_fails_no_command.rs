//! A command that fails only because it was suspended runs again, whatever its grants and its retry policy. After mere
//! isolation, a command with a grant does not: its effects must not happen twice (rule 27g).

use crate::class::FaultClass;
use crate::invariants::CheckResult;
use crate::world::SimWorld;
use rc_scheduler::{SettledFact, TaskId, TaskVerdict};

/// Checks the end of a task. Runs with other faults than those of owners suspend such a command only for isolation.
pub fn check(world: &SimWorld, task: TaskId, settled: &SettledFact) -> CheckResult {
    let Some(accepted) = world.oracle.accepted.get(&task) else { return Ok(()) };
    let script = &world.scripts[accepted.script];
    if !script.fails_after_suspension {
        return Ok(());
    }

    let must_run_once = world.plan.class != FaultClass::Owners && !script.spec.required_permissions.is_empty();
    let starts = world.oracle.starts.get(&task).map_or(0, Vec::len);
    match settled.verdict {
        _ if must_run_once && starts > 1 => Err(format!("{} has had its effects {starts} times", world.names.t(task))),
        TaskVerdict::Failed { .. } if !must_run_once => Err(format!("a suspension has failed {}", world.names.t(task))),
        _ => Ok(()),
    }
}
