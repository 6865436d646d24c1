//! After healing, one device has a directory, and its command runs. That device is no laptop and is not drained, and two
//! others have a recent snapshot.

use crate::invariants::CheckResult;
use crate::volumes::{VolumeDevice, VolumeWorld};
use rc_scheduler::volume::DeviceCondition;

/// The age of a row that must have its copies, and the time in which a command writes at least one.
const RECENT_MS: u64 = 120_000;

/// Checks after healing.
pub fn check(world: &VolumeWorld) -> CheckResult {
    let homes: Vec<_> = world.devices.iter().filter(|device| device.rows.is_some()).collect();
    let [home] = homes[..] else { return Err(format!("{} devices have a directory", homes.len())) };
    if home.condition == DeviceCondition::Draining {
        return Err("the volume is on a device that drains".to_owned());
    }
    if world.script.laptop.is_some_and(|laptop| world.devices[laptop].rows.is_some()) {
        return Err("the volume is on a device that travels".to_owned());
    }

    let is_old = |writer: &Option<(usize, u64)>| writer.is_some_and(|(_, at_ms)| at_ms + RECENT_MS < world.now_ms);
    let row = world.writers.iter().rposition(is_old).unwrap_or(0);
    let has_it = |device: &&VolumeDevice| device.blobs.iter().any(|root| world.contents[root].contains(&row));
    match world.devices.iter().filter(has_it).count() {
        _ if row + 1 >= world.writers.len() => Err("no command runs".to_owned()),
        count if count < world.devices.len().min(3) => {
            Err(format!("only {count} devices have a snapshot with row {row}"))
        }
        _ => Ok(()),
    }
}
