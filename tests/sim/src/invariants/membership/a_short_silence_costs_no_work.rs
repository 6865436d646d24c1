//! An attempt gives way to one on another device only if it was leased there after a silence of some seconds. An attempt
//! that took the task over does not give way to the older one, which its device has continued meanwhile, unless it is
//! a command without a grant.

use crate::class::FaultClass;
use crate::clock::{SECOND, TrueMicros};
use crate::invariants::CheckResult;
use crate::invariants::an_older_attempt_wins_only_with_more_work::is_unfenced;
use crate::world::SimWorld;
use rc_scheduler::{Epoch, StopReason, TaskId};

/// The longest silence that costs no work.
pub const SHORT_SILENCE: TrueMicros = 9 * SECOND / 2;

/// Checks an attempt that is told to stop; `epoch` is the lease under which it started.
pub fn check(world: &SimWorld, device: usize, task: TaskId, epoch: Epoch, why: StopReason) -> CheckResult {
    // Where devices restart or join, and where a key makes two of them accept one task, leases meet for other reasons.
    if !matches!(world.plan.class, FaultClass::Partition | FaultClass::PairCut) || why != StopReason::Superseded {
        return Ok(());
    }
    let record = world.devices[device].core.as_ref().and_then(|core| core.view().record(task));
    let Some(state) = record.map(|record| record.resolve()) else { return Ok(()) };
    let is_keyed = world.names.script(task).is_some_and(|script| world.scripts[script].spec.idempotency_key.is_some());
    let Some(lease) = state.lease.filter(|_| state.settled.is_none() && !is_keyed) else { return Ok(()) };
    let Some(next) = world.oracle.leases.get(&(task, lease.epoch)) else { return Ok(()) };
    let continues = world.oracle.began.contains_key(&(task, lease.epoch));
    if continues && world.attempt(device, task, epoch).is_some_and(|attempt| is_unfenced(attempt.spec)) {
        return Ok(());
    }
    // A copy has taken nothing over: it is a part of the attempt that continues.
    if continues && world.oracle.copies.contains_key(&(task, epoch)) || !continues && next.silent.0 & (1 << device) != 0
    {
        return Ok(());
    }
    Err(format!(
        "d{device} stops {} under lease {epoch} because of lease {}, which d{} wrote {}",
        world.names.t(task),
        lease.epoch,
        next.device,
        if continues { "to continue an older attempt" } else { "after a short silence" }
    ))
}
