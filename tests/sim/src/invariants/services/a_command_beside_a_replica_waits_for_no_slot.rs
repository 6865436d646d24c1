//! A command beside a replica starts at once, however full its device is.

use crate::clock::SECOND;
use crate::invariants::CheckResult;
use crate::world::SimWorld;
use rc_scheduler::service::is_beside;

/// Checks whenever a device has looked at the service.
pub fn check(world: &SimWorld) -> CheckResult {
    for (number, script) in world.scripts.iter().enumerate().filter(|(_, script)| is_beside(&script.spec)) {
        let is_due = (script.at + 2 * SECOND..script.at + script.length / 2).contains(&world.now);
        if is_due && !world.devices.iter().flat_map(|it| it.executor.runs.values()).any(|run| run.script == number) {
            return Err(format!("the command of script {number} has not started"));
        }
    }
    Ok(())
}
