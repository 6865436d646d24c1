//! The tasks of a job learn from those that have run out of memory: at most every second one is repeated.

use crate::invariants::CheckResult;
use crate::world::SimWorld;

/// Checks after everything has settled.
pub fn check(world: &SimWorld) -> CheckResult {
    let hungry = world.oracle.accepted.iter().filter(|(_, it)| world.scripts[it.script].hunger_bytes.is_some());
    let starts: usize = hungry.clone().filter_map(|(task, _)| world.oracle.starts.get(task)).map(Vec::len).sum();
    match hungry.count() {
        tasks if starts > tasks + tasks / 2 => Err(format!("{tasks} hungry tasks were started {starts} times")),
        _ => Ok(()),
    }
}
