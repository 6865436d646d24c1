//! While all messages of a large cluster gradually become slower, or are slow from its start, no device takes another one
//! for lost, or itself for having slept.

use crate::class::FaultClass;
use crate::invariants::CheckResult;
use crate::world::SimWorld;
use rc_scheduler::{Effect, SchedulerEvent};

/// Checks an effect of a device.
pub fn check(world: &mut SimWorld, device: usize, effect: &Effect) -> CheckResult {
    // Only the scenes have a single task. Drawn faults slow down a few links without warning.
    let is_overload = world.plan.class == FaultClass::Latency && world.scripts.len() == 1 && world.n() > 16;
    match effect {
        Effect::Notify(SchedulerEvent::PeerLost { device: lost, .. }) if is_overload => {
            Err(format!("d{device} has given up {lost}, which is only slow"))
        }
        Effect::Notify(SchedulerEvent::Woke { .. }) if is_overload => {
            Err(format!("d{device} has begun a new incarnation, although it was only slow"))
        }
        _ => Ok(()),
    }
}
