//! A task that crashes its devices does so at most as often as its crash limit, plus once per device: a device that is
//! merely silent may be back, and is then counted as another incarnation. A retry resets the count.

use crate::invariants::CheckResult;
use crate::world::SimWorld;
use rc_scheduler::TaskId;

/// Checks a task after it crashed a device.
pub fn check(world: &SimWorld, task: TaskId) -> CheckResult {
    let script = world.names.script(task).map(|script| &world.scripts[script]);
    let Some(limit) = script.map(|script| script.spec.retry.crash_limit).filter(|limit| *limit > 0) else {
        return Ok(());
    };
    let kills = world.oracle.kills.get(&task).map_or(0, Vec::len);
    if kills > limit as usize + world.n() {
        return Err(format!("{} crashed {kills} devices, but its limit is {limit}", world.names.t(task)));
    }
    Ok(())
}
