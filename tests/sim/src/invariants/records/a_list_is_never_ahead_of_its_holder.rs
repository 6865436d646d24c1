//! A holder lists no more run time than its command has had. Otherwise the attempt with more work could lose a race
//! (rules 27d, 27e).

use crate::clock::{SECOND, TrueMicros};
use crate::invariants::CheckResult;
use crate::world::SimWorld;
use rc_scheduler::suspension::AttemptNote;

/// A device does not notice a sleep that is shorter than this.
const UNNOTICED_SLEEP: TrueMicros = 5 * SECOND;

/// Checks all attempts, periodically.
pub fn check(world: &SimWorld) -> CheckResult {
    for attempt in world.attempts() {
        if let Some(core) = &world.devices[attempt.device].core
            && let Some(note) = AttemptNote::of(&core.view().own().capacity, attempt.task, attempt.epoch)
            && note.ran.0 > attempt.ran + UNNOTICED_SLEEP
        {
            let name = world.names.t(attempt.task);
            return Err(format!("{name} has run for {} µs, but d{} lists {}", attempt.ran, attempt.device, note.ran.0));
        }
    }
    Ok(())
}
