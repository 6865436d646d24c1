//! While the devices of a large cluster return from a power cut one after the other, none takes another one for lost,
//! and none asks all others again and again.

use crate::class::FaultClass;
use crate::clock::SECOND;
use crate::invariants::CheckResult;
use crate::world::SimWorld;
use rc_scheduler::{Effect, PeerMessage, SchedulerEvent};

/// Most rounds of questions of one device meanwhile.
const ROUNDS_MAX: u64 = 3;

/// Checks an effect of a device.
pub fn check(world: &mut SimWorld, device: usize, effect: &Effect) -> CheckResult {
    let is_crowd = world.plan.large && world.plan.class == FaultClass::Blackout && world.n() > 16;
    if !is_crowd || world.devices.iter().all(|it| it.core.is_some()) {
        return Ok(());
    }
    let ages = || world.devices.iter().filter(|it| it.core.is_some() && it.life > 1).map(|it| world.now - it.born);
    // The first few wait three times as long as the rest; the margins are for hellos under way.
    let wait = if world.n() - ages().count() >= 16 { 28 } else { 8 };
    match effect {
        _ if !ages().any(|age| (SECOND..wait * SECOND).contains(&age)) => Ok(()),
        Effect::Notify(SchedulerEvent::PeerLost { device: lost, .. }) => {
            Err(format!("d{device} has given up {lost} while devices were starting"))
        }
        // The upper half counts the starts of the device.
        Effect::Send { message: PeerMessage::Ask(ask), .. } if ask.round & u64::from(u32::MAX) > ROUNDS_MAX => {
            Err(format!("d{device} asks all others more than {ROUNDS_MAX} times while devices are starting"))
        }
        _ => Ok(()),
    }
}
