//! A task whose data is on a device that is away, or takes long to arrive, completes in its first attempt and counts no
//! loss. It is not leased again and again meanwhile.

use crate::invariants::CheckResult;
use crate::world::SimWorld;
use rc_scheduler::{Fact, Status};

/// One start finds the device away, and one may come before the holder has a link to it again.
const STARTS_MAX: usize = 3;

/// Checks after everything has settled. Only scenes in which no holder fails have such tasks.
pub fn check(world: &SimWorld) -> CheckResult {
    for (task, accepted) in &world.oracle.accepted {
        if world.scripts[accepted.script].data_on.is_none() {
            continue;
        }
        let name = world.names.t(*task);
        let end = world.oracle.told.get(&(*task, 0)).and_then(|told| told.first()).map(|told| told.status);
        let starts = world.oracle.starts.get(task).map_or(0, Vec::len);
        if end != Some(Status::Completed) || starts > STARTS_MAX {
            return Err(format!("{name} was reported as {end:?} after {starts} starts"));
        }
        let mut facts = world.devices.iter().flat_map(|device| device.disk.facts(*task));
        if facts.any(|fact| matches!(fact, Fact::Leased(lease) if lease.attempt > 1 || lease.losses > 0)) {
            return Err(format!("{name} used an attempt or counted a loss while it waited for its data"));
        }
    }
    Ok(())
}
