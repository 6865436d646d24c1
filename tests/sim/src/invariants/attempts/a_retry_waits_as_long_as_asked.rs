//! Every attempt after the first follows as many failures as its number implies, after the delay that the client asked
//! for: lost devices use up no attempt, and a failing task does not spin.

use crate::invariants::CheckResult;
use crate::oracle::ObservedStart;
use crate::world::SimWorld;
use rc_scheduler::StartAttempt;

/// Checks a start.
pub fn check(world: &SimWorld, start: &StartAttempt, started: ObservedStart) -> CheckResult {
    let none = Vec::new();
    let failures = world.oracle.failures.get(&start.task).unwrap_or(&none);
    let before = start.attempt.saturating_sub(1) as usize;
    let name = || format!("d{} starts attempt {} of {}", started.device, start.attempt, world.names.t(start.task));
    if failures.len() < before {
        return Err(format!("{} after {} failures", name(), failures.len()));
    }
    let Some((_, failed)) = before.checked_sub(1).and_then(|last| failures.get(last)) else { return Ok(()) };
    // Clocks differ by up to 1 %.
    let pause = start.spec.retry.delay(start.task, start.attempt - 1).0 / 100 * 97;
    if started.at < failed + pause {
        return Err(format!("{} {} µs after the last failure instead of {pause}", name(), started.at - failed));
    }
    Ok(())
}
