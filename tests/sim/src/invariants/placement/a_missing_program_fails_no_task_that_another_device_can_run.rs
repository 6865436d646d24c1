//! A task that one device cannot run completes on another, also if they cannot reach each other for a while.

use crate::invariants::CheckResult;
use crate::world::SimWorld;
use rc_scheduler::Status;

/// Checks after everything has settled. Only scenes in which no attempt fails for another reason have such tasks.
pub fn check(world: &SimWorld) -> CheckResult {
    for (task, accepted) in &world.oracle.accepted {
        let mut told = world.oracle.told.get(&(*task, 0)).into_iter().flatten().map(|told| told.status);
        if world.scripts[accepted.script].unable_on.is_some()
            && let Some(status) = told.find(|status| *status != Status::Completed)
        {
            return Err(format!(
                "{} was reported as {status:?}, although another device can run it",
                world.names.t(*task)
            ));
        }
    }
    Ok(())
}
