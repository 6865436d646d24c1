//! Without faults, a due time has its run before the next one comes, if only one device can submit it.

use crate::class::FaultClass;
use crate::invariants::CheckResult;
use crate::world::SimWorld;

/// Checks at any time before everything is healed.
pub fn check(world: &SimWorld) -> CheckResult {
    if world.plan.class != FaultClass::None || world.healed {
        return Ok(());
    }
    let dues = world.scripts.iter().enumerate().filter_map(|(script, it)| Some((script, it.due?)));
    for ((script, due), (_, next)) in dues.clone().zip(dues.skip(1)) {
        if next <= world.now
            && !world.tasks.contains_key(&script)
            && !world.may_be_left_out(script)
            && let Some(device) = world.there_since(due)
        {
            return Err(format!("the due time of t{script} has passed without a run, although d{device} was there"));
        }
    }
    Ok(())
}
