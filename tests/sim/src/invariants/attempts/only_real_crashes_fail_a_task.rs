//! A task that fails because of its crash limit was really held, or about to be, by that many incarnations that
//! crashed. Devices that were silent, asleep, shut down or reclaimed do not count.

use crate::invariants::CheckResult;
use crate::world::SimWorld;
use rc_scheduler::{ErrorClass, SettledFact, TaskId, TaskVerdict};

/// Checks a settlement.
pub fn check(world: &SimWorld, device: usize, task: TaskId, settled: &SettledFact) -> CheckResult {
    let TaskVerdict::Failed { class: ErrorClass::DeviceLost, message, .. } = &settled.verdict else { return Ok(()) };
    let script = world.names.script(task).map(|script| &world.scripts[script]);
    let Some(script) = script.filter(|_| message.contains("crash_limit")) else { return Ok(()) };
    let died = world.oracle.died_with.get(&task).map_or(0, std::collections::BTreeSet::len);
    let limit = script.spec.retry.crash_limit as usize;
    if limit == 0 || died < limit {
        let name = world.names.t(task);
        return Err(format!(
            "d{device} ends {name} at a limit of {limit} crashes, but {died} devices crashed with it: {message}"
        ));
    }
    Ok(())
}
