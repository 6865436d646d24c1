//! After a restore, the home has a snapshot with all rows that its directory had.

use crate::invariants::CheckResult;
use crate::volumes::VolumeWorld;

/// Checks before the directory is deleted.
pub fn check(world: &VolumeWorld, device: usize) -> CheckResult {
    let home = &world.devices[device];
    let mut kept = home.state.ledger.history().filter(|it| it.is_before_restore && home.blobs.contains(&it.root));
    match kept.any(|it| world.contents.get(&it.root) == home.rows.as_ref()) {
        true => Ok(()),
        false => Err(format!("d{device} keeps no snapshot with the rows from before the restore")),
    }
}
