//! After healing, the volume has no write that was reported as set aside.

use super::a_volume_loses_no_write::rows;
use crate::invariants::CheckResult;
use crate::volumes::VolumeWorld;

/// Checks after healing. If devices have taken over in ignorance of each other, and homes were lost meanwhile, each side
/// may have reported the other's writes.
pub fn check(world: &VolumeWorld) -> CheckResult {
    let is_excused = world.takeovers.1 > 0 && !world.script.keeps_its_home;
    match rows(world).intersection(&world.reported).next().filter(|_| !is_excused) {
        Some(row) => Err(format!("row {row} of (device, ms) {:?} was set aside, and is back", world.writers[*row])),
        None => Ok(()),
    }
}
