//! A replica that may move runs on the fast device while that is calm, and leaves it while other work crowds it. It moves only
//! after a change has lasted, and a lower number of replicas does not take it off the fast device.

use super::each_side_runs_the_count_of_the_newest_revision::SETTLES_WITHIN;
use crate::invariants::CheckResult;
use crate::world::{MOVE_AFTER, SimWorld};

/// Checks whenever a device has looked at the service.
pub fn check(world: &mut SimWorld) -> CheckResult {
    let Some((fast, _)) = world.other_work().next() else { return Ok(()) };
    if world.ready_count() == 0 {
        return Ok(());
    }

    let is_crowded = world.other_work().any(|(_, times)| times.contains(&world.now));
    let lasted = world.now - world.changes_of_other_work().max().unwrap_or(0);
    let is_on_fast = world.ready_revisions(fast).next().is_some();
    let has_moved = world.service.was_on_fast_device.replace(is_on_fast) == Some(!is_on_fast);

    if has_moved && lasted < MOVE_AFTER {
        return Err(format!("a replica has moved {lasted} µs after a change of the load"));
    }
    if is_on_fast == is_crowded && lasted >= SETTLES_WITHIN {
        return Err(format!("the fast device has a replica: {is_on_fast}; it is crowded: {is_crowded}"));
    }
    Ok(())
}
