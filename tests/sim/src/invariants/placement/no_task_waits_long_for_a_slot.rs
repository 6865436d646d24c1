//! A task that may borrow a slot starts within seconds, and a lender gets a slot back in its turn (rule 27f). The scene
//! sets the limit for each task.

use crate::invariants::CheckResult;
use crate::world::SimWorld;

/// Checks all tasks, periodically.
pub fn check(world: &SimWorld) -> CheckResult {
    for (task, accepted) in &world.oracle.accepted {
        let script = &world.scripts[accepted.script];
        let Some(limit) = script.waits_at_most else { continue };

        let first_start = world.oracle.starts.get(task).and_then(|starts| starts.first());
        if first_start.map_or(world.now, |start| start.at) > script.at + limit {
            return Err(format!("{} has not started within {limit} µs", world.names.t(*task)));
        }
        if world.attempts().any(|attempt| attempt.task == *task && attempt.suspended_for > Some(limit)) {
            return Err(format!("{} has been suspended for more than {limit} µs", world.names.t(*task)));
        }
    }
    Ok(())
}
