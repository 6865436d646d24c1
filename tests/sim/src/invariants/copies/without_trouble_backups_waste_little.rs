//! On equal devices without faults, backups take less than 5 % of the time of a job's commands, however much their lengths
//! differ (rule 28e).

use crate::class::FaultClass;
use crate::invariants::CheckResult;
use crate::workload::{TaskScript, is_bulk_command};
use crate::world::SimWorld;

/// Checks after everything has settled.
pub fn check(world: &SimWorld) -> CheckResult {
    let scripts = || world.oracle.accepted.values().map(|accepted| &world.scripts[accepted.script]);
    let is_untroubled = |it: &TaskScript| is_bulk_command(&it.spec) && it.trouble.is_none() && it.transfer.is_none();
    let are_equal =
        world.devices.windows(2).all(|two| two[0].capacity.speed_permille == two[1].capacity.speed_permille);
    let is_calm = world.plan.class == FaultClass::None && are_equal && scripts().all(is_untroubled);

    let [copies, others] = [world.oracle.time_in_copies, world.oracle.time_in_others];
    if is_calm && 20 * copies > others {
        return Err(format!("backups ran for {copies} µs, beside {others} µs of work"));
    }
    Ok(())
}
