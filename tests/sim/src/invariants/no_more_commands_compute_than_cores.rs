//! A device that watches its CPU runs no more commands that compute than it has cores.

use super::CheckResult;
use crate::world::SimWorld;
use rc_scheduler::CPU_WATCH_NOTE;

/// Checks one device. The commands of its scenes are equally urgent, and none is quick.
pub fn check(world: &SimWorld, device: usize) -> CheckResult {
    let it = &world.devices[device];
    if !it.capacity.notes.contains_key(CPU_WATCH_NOTE) {
        return Ok(());
    }

    let milli: u32 = it.executor.runs.values().filter_map(|run| world.scripts[run.script].cpu_milli).sum();
    if Some(milli) > it.capacity.cpu_cores_milli {
        return Err(format!("the commands on d{device} want {milli} thousandths of cores"));
    }
    Ok(())
}
