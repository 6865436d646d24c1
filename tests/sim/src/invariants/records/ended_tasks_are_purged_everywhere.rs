//! After its retention, a task leaves all memories and disks, including tombstones, so that storage is bounded.
//! Only a device that has left the cluster cannot end the tombstones of its tasks.

use crate::invariants::CheckResult;
use crate::world::SimWorld;

/// Checks a run long after the last retention is over, with all devices online.
pub fn check(world: &SimWorld) -> CheckResult {
    for (index, device) in world.devices.iter().enumerate() {
        let Some(core) = &device.core else { continue };
        let view = core.view();
        let (kept, purged) = (view.kept_tasks(), view.tombstones());
        let (records, tombstones) = (device.disk.records.len(), device.disk.tombstones.len());
        if kept + records > 0 || purged + tombstones > 0 && !world.left.contains(&true) {
            return Err(format!(
                "d{index} still has {kept} tasks and {purged} tombstones, its disk {records} and {tombstones}"
            ));
        }
    }
    Ok(())
}
