//! If a device that stores a schedule has been online for long enough, the latest due time has a run, also one that came
//! while no device was there. In the scenes, due times are further apart than that.

use crate::invariants::CheckResult;
use crate::world::SimWorld;

/// Checks at any time before everything is healed.
pub fn check(world: &SimWorld) -> CheckResult {
    match world.due_by_now().filter(|_| !world.healed) {
        Some((script, device)) if !world.tasks.contains_key(&script) => {
            Err(format!("the due time of t{script} has no run, although d{device} was there"))
        }
        _ => Ok(()),
    }
}
