//! Without faults, no background task starts on a device where an urgent one has been waiting: work that the device
//! took ahead does not go first.

use crate::clock::{SECOND, TrueMicros};
use crate::invariants::CheckResult;
use crate::oracle::ObservedStart;
use crate::world::SimWorld;
use rc_scheduler::{Priority, StartAttempt};
use std::collections::BTreeSet;

/// Requests for room are repeated every second.
const ASKS_FOR: TrueMicros = 3 * SECOND;
/// After this long, a background task may have reached a higher priority by waiting.
const CROSSES_AFTER: TrueMicros = 150 * SECOND;

/// Checks a start.
pub fn check(world: &SimWorld, start: &StartAttempt, started: ObservedStart) -> CheckResult {
    let is_background = start.spec.priority == Priority::Background;
    if !world.plan.class.is_calm() || world.now > CROSSES_AFTER || !is_background {
        return Ok(());
    }
    let here: BTreeSet<_> = [world.devices[started.device].id].into();
    let waits = world.oracle.accepted.iter().find(|(task, accepted)| {
        let script = &world.scripts[accepted.script];
        let needs = &script.spec.requirements;
        script.spec.priority == Priority::Urgent
            && needs.only_devices == here
            && needs.exclude_devices.is_empty()
            && !needs.exclusive
            && script.after.is_none()
            && script.spec.after.is_empty()
            && script.spec.idempotency_key.is_none()
            && accepted.at + ASKS_FOR < world.now
            && !world.oracle.starts.contains_key(*task)
            && !world.oracle.cancels.contains_key(*task)
    });
    match waits {
        Some((urgent, accepted)) => {
            let [background, urgent] = [start.task, *urgent].map(|task| world.names.t(task));
            let waited = (world.now - accepted.at) / SECOND;
            Err(format!(
                "d{} starts {background}, but {urgent} is urgent and has waited for {waited} s",
                started.device
            ))
        }
        None => Ok(()),
    }
}
