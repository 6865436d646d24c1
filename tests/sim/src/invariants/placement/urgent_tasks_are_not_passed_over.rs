//! Without faults, a waiting task is not delayed by less urgent ones of the same coordinator: none of them gets a slot
//! that it could use while it waits for longer than a request for credits takes.

use crate::clock::{MS, SECOND, TrueMicros};
use crate::invariants::CheckResult;
use crate::workload::TaskScript;
use crate::world::SimWorld;
use rc_scheduler::{Epoch, TaskId};

/// Two unanswered requests, and some delay.
const ASKS_FOR: TrueMicros = 300 * MS;
/// After this long, a less urgent task may have reached a higher priority by waiting.
const CROSSES_AFTER: TrueMicros = 150 * SECOND;

/// Checks a lease that a device grants.
pub fn check(world: &SimWorld, granter: usize, task: TaskId, epoch: Epoch) -> CheckResult {
    if !world.plan.class.is_calm() || world.now > CROSSES_AFTER || world.oracle.cancels.contains_key(&task) {
        return Ok(());
    }
    let Some(accepted) = world.oracle.accepted.get(&task) else { return Ok(()) };
    let script = &world.scripts[accepted.script];
    let first = !world.oracle.leases.range((task, Epoch(0))..(task, epoch)).any(|_| true);
    let waits_for_nothing =
        script.after.is_none() && script.spec.after.is_empty() && script.spec.idempotency_key.is_none();
    if !first || !waits_for_nothing || script.device != granter || accepted.at < world.devices[granter].born {
        return Ok(());
    }
    let went_first = |at: TrueMicros| at >= accepted.at && at + ASKS_FOR < world.now;
    for (holder, held) in &world.oracle.held {
        for (other, epoch) in held.keys() {
            let Some(lease) = world.oracle.leases.get(&(*other, *epoch)).filter(|lease| went_first(lease.at)) else {
                continue;
            };
            let less_urgent = |other: &TaskScript| other.spec.priority < script.spec.priority;
            let is_less = world.names.script(*other).is_some_and(|other| less_urgent(&world.scripts[other]));
            if lease.device == granter && is_less && fits(world, script, *holder) {
                let (one, other) = (world.names.t(task), world.names.t(*other));
                let late = (world.now - lease.at) / MS;
                return Err(format!(
                    "d{granter} gave {other} a place on d{holder}; {one}, more urgent, waited {late} ms longer"
                ));
            }
        }
    }
    Ok(())
}

fn fits(world: &SimWorld, script: &TaskScript, device: usize) -> bool {
    let (needs, id) = (&script.spec.requirements, world.devices[device].id);
    (needs.only_devices.is_empty() || needs.only_devices.contains(&id)) && !needs.exclude_devices.contains(&id)
}
