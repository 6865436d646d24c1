//! Without a takeover, a command starts with all earlier writes, and no other one runs. A device that can hear of a takeover
//! starts none on the directory from before.

use crate::invariants::CheckResult;
use crate::volumes::{VolumeDevice, VolumeWorld};

/// Checks before a command starts.
pub fn check(world: &VolumeWorld, device: usize) -> CheckResult {
    let own = &world.devices[device];
    let Some(rows) = &own.rows else { return Err(format!("d{device} starts a command without a directory")) };

    if world.takeovers.0 == 0 {
        let lacked = world.writers.iter().enumerate().find(|(row, writer)| writer.is_some() && !rows.contains(row));
        let other = world.devices.iter().position(|other| other.user.is_some());
        return match (lacked, other) {
            (None, None) => Ok(()),
            _ => Err(format!("d{device} starts a command without row {lacked:?}, or beside that of {other:?}")),
        };
    }

    let takeovers = |it: &VolumeDevice| it.state.ledger.note.as_ref().map(|note| (note.takeovers, note.generation));
    let knows_more = |other: &usize| takeovers(&world.devices[*other]) > takeovers(own);
    match world.unasked_by(device).find(knows_more) {
        Some(other) => {
            Err(format!("d{device} starts a command before it has asked d{other}, which knows a later term"))
        }
        None => Ok(()),
    }
}
