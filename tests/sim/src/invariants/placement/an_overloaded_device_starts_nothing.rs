//! A device overloaded by its own attempts starts nothing and keeps no waiting leases until they use less or the last
//! of them has ended. Only a task that borrows a slot may start, because it adds no load (rule 27f).

use crate::clock::{SECOND, TrueMicros};
use crate::invariants::CheckResult;
use crate::oracle::ObservedStart;
use crate::world::SimWorld;
use rc_scheduler::StartAttempt;

/// Time for disk writes and for leases in flight to come back.
const HANDS_BACK_WITHIN: TrueMicros = 5 * SECOND;

/// Checks a start.
pub fn starts(world: &SimWorld, start: &StartAttempt, started: ObservedStart) -> CheckResult {
    let holder = &world.devices[started.device];
    if holder.suspends() && holder.executor.suspended.values().any(|run| run.suspended_at == Some(world.now)) {
        return Ok(());
    }

    match holder.heat.since {
        Some(since) => {
            let (device, task) = (started.device, world.names.t(start.task));
            Err(format!("d{device} starts {task}, but has been overloaded for {since} µs"))
        }
        None => Ok(()),
    }
}

/// Checks all devices periodically: leases of coordinators that it hears all the time come back.
pub fn check(world: &SimWorld) -> CheckResult {
    for (index, device) in world.devices.iter().enumerate() {
        let long = |since: TrueMicros| world.now - since > HANDS_BACK_WITHIN;
        if !device.is_awake() || device.disk.slow > 0 || device.disk.full || !device.heat.since.is_some_and(long) {
            continue;
        }
        for (task, epoch) in world.oracle.open.get(&index).into_iter().flatten() {
            let Some(lease) = world.oracle.leases.get(&(*task, *epoch)).filter(|lease| long(lease.at)) else {
                continue;
            };
            let hears = lease.device == index
                || [(index, lease.device), (lease.device, index)]
                    .into_iter()
                    .all(|(a, b)| world.net.contact(a, b).is_some_and(long));
            let began = world.oracle.starts.get(task).is_some_and(|all| all.iter().any(|start| start.epoch == *epoch));
            if hears && world.devices[lease.device].is_awake() && !began {
                let name = world.names.t(*task);
                return Err(format!("{name} waits on d{index}, which has been overloaded for a long time"));
            }
        }
    }
    Ok(())
}
