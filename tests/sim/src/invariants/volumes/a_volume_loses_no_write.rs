//! After healing, every write is in the volume or in a snapshot that was set aside. Without a takeover, each is in the volume.

use crate::invariants::CheckResult;
use crate::volumes::{Rows, VolumeWorld};

/// The rows of the volume.
pub(crate) fn rows(world: &VolumeWorld) -> Rows {
    let homes = world.devices.iter().filter(|device| device.state.current().is_some());
    homes.flat_map(|home| home.rows.iter().flatten()).copied().collect()
}

/// Checks after healing.
pub fn check(world: &VolumeWorld) -> CheckResult {
    let mut kept = rows(world);
    for device in world.devices.iter().filter(|_| world.takeovers.0 > 0) {
        let held = device.state.ledger.set_aside().filter(|it| device.blobs.contains(&it.root));
        kept.extend(held.flat_map(|it| &world.contents[&it.root]));
    }

    match world.writers.iter().enumerate().find(|(row, writer)| writer.is_some() && !kept.contains(row)) {
        Some((row, writer)) => Err(format!("row {row} of (device, ms) {writer:?} is gone")),
        None => Ok(()),
    }
}
