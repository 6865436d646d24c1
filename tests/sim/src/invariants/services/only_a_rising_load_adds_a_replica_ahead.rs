//! A service that scales ahead has its next replica before a rising load is well above busy. A steady load that is not busy
//! adds none, however noisy it is.

use crate::invariants::CheckResult;
use crate::world::SimWorld;

/// Without a forecast, a load that gains 30 points a minute is above 82 % by the time that the next replica is ready.
const LOAD_MAX: u64 = 78;

/// Checks whenever a device has looked at the service.
pub fn check(world: &SimWorld) -> CheckResult {
    let Some((demand, rise, _)) = world.forecast_demand() else { return Ok(()) };
    let ready = world.ready_count();

    let is_late = (1..world.n()).contains(&ready) && demand / ready as u64 > LOAD_MAX;
    let is_needless = rise == 0 && ready > 1;
    if is_late || is_needless {
        return Err(format!("{ready} replicas run at a demand of {demand}% that gains {rise} points a minute"));
    }
    Ok(())
}
