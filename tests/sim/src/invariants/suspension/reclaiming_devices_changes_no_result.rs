//! Owners may reclaim their devices as often as they like: every task still ends as its script says.

use crate::class::FaultClass;
use crate::invariants::CheckResult;
use crate::world::SimWorld;

/// Checks a run without other faults after everything has settled.
pub fn check(world: &SimWorld) -> CheckResult {
    if world.plan.class != FaultClass::Owners {
        return Ok(());
    }
    for (task, accepted) in &world.oracle.accepted {
        let script = &world.scripts[accepted.script];
        if world.oracle.cancels.contains_key(task)
            || world.oracle.reopens.contains(task)
            || !script.spec.after.is_empty()
        {
            continue;
        }
        let end = world.oracle.told.get(&(*task, 0)).and_then(|told| told.first()).map(|told| told.status);
        if end != Some(script.end()) {
            return Err(format!("{} should be {} but was reported as {end:?}", world.names.t(*task), script.end()));
        }
    }
    Ok(())
}
