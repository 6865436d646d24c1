//! After a loan, a command runs for a share of that time before it lends its slot again. So a stream of tasks cannot
//! stop it (rule 27f).

use crate::class::FaultClass;
use crate::clock::{SECOND, TrueMicros};
use crate::invariants::CheckResult;
use crate::world::SimWorld;
use rc_scheduler::TaskId;

/// The most run time that a lender is owed.
const DEBT_MAX: TrueMicros = 4 * SECOND;
/// It may lend again while it is owed this much.
const DEBT_TOLERATED: TrueMicros = SECOND;

/// Checks an attempt that is about to be suspended, in runs in which every suspension is a loan.
pub fn check(world: &SimWorld, device: usize, task: TaskId) -> CheckResult {
    if world.plan.class != FaultClass::Owners || world.pauses > 0 {
        return Ok(());
    }

    for (_, run) in world.devices[device].executor.of(task) {
        let Some((suspended, resumed)) = run.suspended_at.zip(run.resumed_at) else { continue };
        let loan = resumed - suspended;
        let ran = world.now - resumed;
        if ran + DEBT_TOLERATED < (loan / 4).min(DEBT_MAX) {
            return Err(format!("{} lends its slot again {ran} µs after a loan of {loan} µs", world.names.t(task)));
        }
    }
    Ok(())
}
