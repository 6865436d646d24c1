//! Facts, leases and disk writes per task are bounded, with an allowance per fault.

use crate::invariants::CheckResult;
use crate::world::SimWorld;
use rc_scheduler::Epoch;

/// Most facts of a record, by its normal form.
const FACTS_MAX: usize = 64;

/// Most leases that end without the task's fault.
const LOSSES_MAX: u32 = 20;

/// Checks a run after everything has settled.
pub fn check(world: &SimWorld) -> CheckResult {
    for device in world.devices.iter().filter(|d| !d.disk.destroyed) {
        for (task, record) in &device.disk.records {
            if record.len() > FACTS_MAX {
                let name = world.names.t(*task);
                return Err(format!("{name} has {} facts on the disk of {}", record.len(), world.names.d(device.id)));
            }
        }
    }
    // Replicas are started again without end.
    if world.has_service() || world.has_catalog() {
        return Ok(());
    }
    for (task, accepted) in &world.oracle.accepted {
        let leases = world.oracle.leases.range((*task, Epoch(0))..=(*task, Epoch(u64::MAX))).count() as u32;
        let spec = &world.scripts[accepted.script].spec;
        let attempts = spec.retry.max_retries + 1;
        // One copy per attempt and incarnation of its coordinator, and two more if devices hand it back.
        let copies = if spec.speculative || crate::workload::is_bulk_command(spec) { 3 * attempts } else { 0 };
        let most = attempts + copies + LOSSES_MAX + 2 + world.pauses;
        if leases > most {
            return Err(format!("{} was leased {leases} times, at most {most} expected", world.names.t(*task)));
        }
    }
    if !world.plan.class.is_calm() {
        return Ok(());
    }
    let attempts: u64 = world.oracle.starts.values().map(|starts| starts.len() as u64).sum();
    let leases = world.stats.leases;
    // Waiting leases move (rule 28a), but not repeatedly.
    let moved = world.stats.moved.min(attempts);
    if leases * 10 > attempts * 12 + 20 + 10 * moved + 10 * world.oracle.cancels.len() as u64 {
        return Err(format!("{leases} leases for {attempts} attempts"));
    }
    let devices = world.n() as u64;
    let entries = devices * (8 * world.names_of_tasks() as u64 + 6 * attempts) + 100 * devices;
    if world.stats.entries > entries {
        return Err(format!("{} entries were written to disk, at most {entries} expected", world.stats.entries));
    }
    Ok(())
}
