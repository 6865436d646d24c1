//! After its retention, a task leaves all memories and disks, including tombstones, so that storage is bounded.

use crate::invariants::CheckResult;
use crate::world::SimWorld;

/// Checks a run long after the last retention is over, with all devices online.
pub fn check(world: &SimWorld) -> CheckResult {
    for (index, device) in world.devices.iter().enumerate() {
        let Some(core) = &device.core else { continue };
        let view = core.view();
        let (kept, purged) = (view.kept_tasks(), view.tombstones());
        let (records, tombstones) = (device.disk.records.len(), device.disk.tombstones.len());
        if kept + purged + records + tombstones > 0 {
            return Err(format!(
                "d{index} still has {kept} tasks and {purged} tombstones, its disk {records} and {tombstones}"
            ));
        }
    }
    Ok(())
}
