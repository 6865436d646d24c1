//! A device that has heard of a revocation has no link to the revoked device any more, counts it as gone, and never takes
//! it back, whoever else is revoked later.

use crate::invariants::CheckResult;
use crate::world::SimWorld;
use rc_membership::DeviceStanding;
use rc_scheduler::Liveness;

/// Checks all devices, periodically.
pub fn check(world: &SimWorld) -> CheckResult {
    for (at, of) in world.certified.revoked.keys().copied() {
        if world.certified.stolen[at] || world.left[at] || !world.devices[at].is_awake() {
            continue;
        }
        let Some(core) = &world.devices[at].core else { continue };
        let id = world.devices[of].id;
        let online = core.view().peers().any(|peer| peer.device == id && peer.liveness == Liveness::Online);
        let broken = match world.standing(at, of) {
            DeviceStanding::Revoked if world.net.conn(at, of).is_some() => "has a link to it",
            DeviceStanding::Revoked if online || !core.view().members().has_left(id) => "works with it",
            DeviceStanding::Revoked => continue,
            _ => "takes it back",
        };
        return Err(format!("d{at} knows that d{of} was revoked, and {broken}"));
    }
    Ok(())
}
