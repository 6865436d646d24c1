//! The number of events per time is bounded by the number of devices and tasks: no two devices answer each other for
//! ever.

use crate::invariants::CheckResult;
use crate::world::SimWorld;

/// Checks the number of events within ten seconds.
pub fn check(world: &SimWorld, events: u64) -> CheckResult {
    let (devices, tasks) = (world.n() as u64, world.scripts.len() as u64);
    let most = 2_000 + 300 * devices * devices + 100 * tasks;
    if events > most {
        return Err(format!("{events} events within ten seconds on {devices} devices with {tasks} tasks"));
    }
    Ok(())
}
