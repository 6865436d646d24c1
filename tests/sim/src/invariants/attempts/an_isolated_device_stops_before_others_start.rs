//! An isolated device stops attempts with side effects that others granted, before those others can have declared it
//! dead and started the task elsewhere.

use crate::class::FaultClass;
use crate::invariants::CheckResult;
use crate::oracle::ObservedStart;
use crate::world::{AttemptStage, SimWorld};
use rc_scheduler::StartAttempt;

/// Checks a start.
pub fn check(world: &SimWorld, start: &StartAttempt, started: ObservedStart) -> CheckResult {
    // With slow links or hanging attempts, the network says little about which devices hear each other in time.
    let unclear = matches!(world.plan.class, FaultClass::Hang | FaultClass::Latency | FaultClass::Mixed);
    let is_copy = |epoch| world.oracle.copies.contains_key(&(start.task, epoch));
    if unclear || !start.spec.side_effects || is_copy(start.epoch) {
        return Ok(());
    }
    for (index, device) in world.devices.iter().enumerate() {
        let reached =
            |peer: usize| peer != index && world.devices[peer].is_awake() && world.net.is_open_both(index, peer);
        if index == started.device || !device.is_awake() || (0..world.n()).any(reached) {
            continue;
        }
        let granted = |epoch| world.oracle.leases.get(&(start.task, epoch)).is_some_and(|lease| lease.device != index);
        let on = device
            .executor
            .of(start.task)
            .find(|(epoch, run)| granted(*epoch) && !is_copy(*epoch) && run.stage != AttemptStage::Stopping);
        if let Some((epoch, _)) = on {
            return Err(format!(
                "d{} starts {} under lease {}, while d{index}, which is cut off, still runs it under lease {epoch}",
                started.device,
                world.names.t(start.task),
                start.epoch
            ));
        }
    }
    Ok(())
}
