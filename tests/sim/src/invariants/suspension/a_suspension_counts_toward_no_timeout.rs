//! However long a command is or was suspended, no coordinator replaces it while its holder is online (rule 27d).

use crate::clock::{SECOND, TrueMicros};
use crate::invariants::CheckResult;
use crate::world::SimWorld;
use rc_scheduler::{Epoch, TaskId};

/// A device that is cut off leaves the work of the others alone for a little longer than this (rule 21a).
const CUT_OFF_WAIT: TrueMicros = 58 * SECOND;

/// Checks a new lease.
pub fn check(world: &SimWorld, granter: usize, to: usize, task: TaskId, epoch: Epoch) -> CheckResult {
    // An isolated holder continues its attempt under a lease of its own (rule 27).
    let continues = granter == to && world.attempts().any(|it| it.task == task && it.device == to);
    if continues && world.contacts(to).len() < world.n() as u32 || world.oracle.copies.contains_key(&(task, epoch)) {
        return Ok(());
    }

    for attempt in world.attempts().filter(|attempt| attempt.task == task && attempt.run.suspended_at.is_some()) {
        let holder = attempt.device;
        let is_online = world.contacts(holder).len() > 1
            && (holder == granter || world.net.apart_for(granter, holder, world.now) < CUT_OFF_WAIT);
        if world.devices[holder].suspends() && is_online && attempt.ran < attempt.spec.timeout.0 {
            let name = world.names.t(task);
            return Err(format!(
                "d{granter} leases {name} again, which has run on d{holder} for only {} µs",
                attempt.ran
            ));
        }
    }
    Ok(())
}
