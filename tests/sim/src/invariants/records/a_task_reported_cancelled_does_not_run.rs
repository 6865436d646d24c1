//! A task is reported cancelled only after its holder has stopped it: without faults, no device runs a task that is
//! reported cancelled.

use crate::invariants::CheckResult;
use crate::oracle::ObservedEnd;
use crate::world::SimWorld;
use rc_scheduler::{Status, TaskId};

/// Checks a reported end.
pub fn check(world: &SimWorld, task: TaskId, told: &ObservedEnd) -> CheckResult {
    if !world.plan.class.is_calm() || told.status != Status::Cancelled || world.oracle.reopens.contains(&task) {
        return Ok(());
    }
    let runs = world.devices.iter().position(|device| device.executor.of(task).next().is_some());
    match runs {
        Some(holder) => {
            Err(format!("d{} reports {} as cancelled, but d{holder} runs it", told.device, world.names.t(task)))
        }
        None => Ok(()),
    }
}
