//! After a gap in the network, a command that has taken a task over stops for the older attempt only if that has done more
//! work (rule 27h).

use crate::class::FaultClass;
use crate::clock::{SECOND, TrueMicros};
use crate::invariants::CheckResult;
use crate::world::SimWorld;
use rc_scheduler::{Epoch, StopReason, TaskId, TaskSpec, TaskTraits};

/// The work that the newer attempt may do until it learns of the decision, and by which clocks may differ.
const NEWS_WORK: TrueMicros = 10 * SECOND;

/// Whether no resource can have seen the token of this task's attempts.
pub fn is_unfenced(spec: &TaskSpec) -> bool {
    spec.task_type == "command" && TaskTraits::of(spec).grant.is_none()
}

/// Checks an attempt that is told to stop; `epoch` is the lease under which it started.
pub fn check(world: &SimWorld, device: usize, task: TaskId, epoch: Epoch, why: StopReason) -> CheckResult {
    if world.plan.class != FaultClass::Partition || why != StopReason::Superseded {
        return Ok(());
    }
    let Some(newer) = world.attempt(device, task, epoch).filter(|attempt| is_unfenced(attempt.spec)) else {
        return Ok(());
    };
    let record = world.devices[device].core.as_ref().and_then(|core| core.view().record(task));
    let Some(lease) = record.map(|record| record.resolve()).filter(|it| it.settled.is_none()).and_then(|it| it.lease)
    else {
        return Ok(());
    };

    let continues_older = world.oracle.began.get(&(task, lease.epoch)).is_some_and(|began| *began < epoch);
    match world.rivals_of(&newer).find(|rival| continues_older && rival.epoch == lease.epoch) {
        Some(older) if older.work + NEWS_WORK < newer.work && !world.oracle.copies.contains_key(&(task, epoch)) => {
            let name = world.names.t(task);
            Err(format!(
                "d{device} stops {name} after {} µs of work, for an attempt with {} µs",
                newer.work, older.work
            ))
        }
        _ => Ok(()),
    }
}
