//! A device that watches its CPU runs no more commands that compute than it has cores, apart from single
//! commands that have run for long.

use crate::clock::{MS, TrueMicros};
use crate::invariants::CheckResult;
use crate::world::SimWorld;
use rc_scheduler::CPU_WATCH_NOTE;

/// A little less than the 5 s of the rule, because the device's clock may run fast.
const COUNTS_FOR: TrueMicros = 4_900 * MS;

/// Checks one device. The commands of its scenes are single and equally urgent, and none is quick.
pub fn check(world: &SimWorld, device: usize) -> CheckResult {
    let it = &world.devices[device];
    if !it.capacity.notes.contains_key(CPU_WATCH_NOTE) {
        return Ok(());
    }

    let young = it.executor.runs.values().filter(|run| world.now < run.started + COUNTS_FOR);
    let milli: u32 = young.filter_map(|run| world.scripts[run.script].cpu_milli).sum();
    if Some(milli) > it.capacity.cpu_cores_milli {
        return Err(format!("the commands on d{device} want {milli} thousandths of cores"));
    }
    Ok(())
}
