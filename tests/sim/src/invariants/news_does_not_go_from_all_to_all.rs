//! In a large cluster without failures, a device passes news of another member on to a few peers only, and tells all
//! devices of its load less often the more there are.

use super::Broken;
use crate::class::Class;
use crate::clock::SECOND;
use crate::fault::CALM_BEFORE;
use crate::world::World;
use rc_scheduler::{Effect, Message};

/// Checks an effect of a device, after all devices have met.
pub fn check(world: &mut World, device: usize, effect: &Effect) -> Broken {
    if !world.plan.large || world.plan.class != Class::None || world.now < CALM_BEFORE {
        return Ok(());
    }
    let config = &world.devices[device].config;
    match effect {
        Effect::Send { message: Message::Members(members), .. } if members.len() == 1 => {
            let sent = world.oracle.member_news.entry((device, members[0].device)).or_default();
            *sent += 1;
            if *sent > 2 * config.neighbours && members[0].device != world.devices[device].id {
                return Err(format!("d{device} has passed news of one member on to {sent} peers"));
            }
        }
        Effect::Gossip(record) => {
            // Half of the rule's pause leaves room for clocks that drift.
            let pause = ((world.n() - 1) / config.all_beat_up_to) as u64 * SECOND / 2;
            if let Some((at, last)) = world.oracle.gossiped.insert(device, (world.now, record.clone()))
                && (&last.capacity, last.asks_internet) == (&record.capacity, record.asks_internet)
                && world.now - at < pause
            {
                return Err(format!("d{device} tells all devices of its load again after {} µs", world.now - at));
            }
        }
        _ => {}
    }
    Ok(())
}
