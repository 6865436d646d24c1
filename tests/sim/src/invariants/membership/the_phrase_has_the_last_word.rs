//! Where a revocation by the recovery phrase has been heard, the devices that it names belong to the cluster, whatever the
//! revoked device has signed against them.

use crate::invariants::CheckResult;
use crate::world::SimWorld;
use rc_membership::DeviceStanding;

/// Checks all devices, periodically.
pub fn check(world: &SimWorld) -> CheckResult {
    let Some((revocation, kept)) = &world.certified.last_word else { return Ok(()) };
    for at in 0..world.n() {
        let all = world.devices[at].disk.statements.as_ref();
        if all.is_none_or(|all| !all.iter().any(|signed| signed == revocation)) {
            continue;
        }
        if let Some(of) = kept.iter().find(|of| !matches!(world.standing(at, **of), DeviceStanding::In(_))) {
            return Err(format!("d{at} has heard the last word, and d{of} is still out"));
        }
    }
    Ok(())
}
