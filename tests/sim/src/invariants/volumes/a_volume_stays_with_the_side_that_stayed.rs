//! The writes of the devices that a scene names end up in the volume.

use super::a_volume_loses_no_write::rows;
use crate::invariants::CheckResult;
use crate::volumes::VolumeWorld;

/// Checks after healing.
pub fn check(world: &VolumeWorld) -> CheckResult {
    let ((devices, from_ms), kept) = (&world.script.stayed, rows(world));
    let must_stay =
        |writer: &Option<(usize, u64)>| writer.is_some_and(|(by, at_ms)| devices.contains(&by) && at_ms >= *from_ms);
    match world.writers.iter().enumerate().find(|(row, writer)| must_stay(writer) && !kept.contains(row)) {
        Some((row, writer)) => Err(format!("the volume lacks row {row} of (device, ms) {writer:?}")),
        None => Ok(()),
    }
}
