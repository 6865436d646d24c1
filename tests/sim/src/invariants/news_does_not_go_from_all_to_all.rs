//! In a large cluster without failures, a device passes news of another member on to a few peers only, and tells all
//! devices of its load less often the more there are.

use super::Broken;
use crate::class::Class;
use crate::clock::SECOND;
use crate::fault::CALM_BEFORE;
use crate::world::World;
use rc_scheduler::{Capacity, DeviceRecord, Effect, Message};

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
            let stretch = ((world.n() - 1) / config.all_beat_up_to) as u64;
            let Some((at, last)) = world.oracle.gossiped.insert(device, (world.now, record.clone())) else {
                return Ok(());
            };
            let tasks = |record: &DeviceRecord| (record.active_tasks, record.queued_tasks, record.affinity.clone());
            let pause = stretch * if tasks(&last) == tasks(record) { stretch.min(8) } else { 1 } * SECOND / 2;
            let but_for_cpu = Capacity { cpu_usage_ppm: record.capacity.cpu_usage_ppm, ..last.capacity };
            if (&but_for_cpu, last.asks_internet) == (&record.capacity, record.asks_internet) && world.now - at < pause
            {
                return Err(format!("d{device} tells all devices of its load again after {} µs", world.now - at));
            }
        }
        _ => {}
    }
    Ok(())
}
