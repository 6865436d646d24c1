//! A device has no more open leases than it granted credits for: about a second of work, never less than its slots. A
//! coordinator that ignored credits, or trusted old gossip, would put its whole backlog on one device.

use crate::clock::SECOND;
use crate::invariants::CheckResult;
use crate::world::SimWorld;

/// Lifetime of a credit, and of a further one after it was used.
const OFFERED_WITHIN: u64 = 3 * SECOND;

/// Checks a device that was given a lease.
pub fn check(world: &SimWorld, device: usize) -> CheckResult {
    if !world.plan.class.is_calm() {
        return Ok(());
    }
    let open = world.oracle.open.get(&device).map_or(0, |open| open.len());
    let slots = world.devices[device].capacity.max_concurrent_tasks as usize;
    let ends = world.oracle.ends.get(&device).into_iter().flatten().rev();
    let ended_within = |time| ends.clone().take_while(|at| world.now - **at <= time).count();
    let ended = ended_within(OFFERED_WITHIN);
    // A parent that waits holds a lease but no slot (rule 26d).
    let runs = world.devices[device].executor.runs.values();
    let parents = runs.filter(|run| world.scripts[run.script].waits_for.is_some()).count();
    let most = 2 * slots.max(ended) + parents;
    // A slot that is kept for a more urgent task (rule 28d) is filled whatever the device took ahead.
    let open_now = world.oracle.open.get(&device).into_iter().flatten();
    let written = open_now.filter_map(|lease| world.oracle.leases.get(lease));
    let new = written.filter(|lease| world.now - lease.at <= OFFERED_WITHIN).count();
    // Each of them rests on the ends of the second before it.
    if open > most && new > ended_within(OFFERED_WITHIN + SECOND) {
        return Err(format!("d{device} has {slots} slots, ended {ended} attempts recently, and holds {open} leases"));
    }
    Ok(())
}
