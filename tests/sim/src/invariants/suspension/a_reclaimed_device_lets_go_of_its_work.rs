//! A reclaimed device starts nothing; if it is reclaimed at once, nothing runs or waits there a few seconds later.

use crate::class::FaultClass;
use crate::clock::{SECOND, TrueMicros};
use crate::invariants::CheckResult;
use crate::oracle::ObservedStart;
use crate::world::SimWorld;
use rc_scheduler::StartAttempt;

/// Time for attempts to stop, for disk writes, and for leases in flight to come back.
const LETS_GO_WITHIN: TrueMicros = 5 * SECOND;

/// Checks a start.
pub fn starts(world: &SimWorld, start: &StartAttempt, started: ObservedStart) -> CheckResult {
    match world.devices[started.device].paused {
        Some(since) => {
            let (device, task) = (started.device, world.names.t(start.task));
            Err(format!("d{device} starts {task}, but was reclaimed by its owner {since} µs ago"))
        }
        None => Ok(()),
    }
}

/// Checks all devices, periodically.
pub fn check(world: &SimWorld) -> CheckResult {
    // In other classes attempts may hang, disks may not answer and devices may sleep.
    if world.plan.class != FaultClass::Owners {
        return Ok(());
    }
    for (index, device) in world.devices.iter().enumerate() {
        let late = device.reclaimed.is_some_and(|since| world.now - since > LETS_GO_WITHIN);
        let open = world.oracle.open.get(&index).map_or(0, |open| open.len());
        if late && (!device.executor.runs.is_empty() || open > 0) {
            let runs = device.executor.runs.len();
            return Err(format!(
                "d{index} was reclaimed by its owner; {runs} attempts still run there, {open} leases are open"
            ));
        }
    }
    Ok(())
}
