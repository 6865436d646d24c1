//! In a large cluster without failures, a device passes news of another member on to a few peers only, tells all
//! devices of its load less often the more there are, and sends worse readings only when asked. A single task makes its
//! coordinator ask a few devices, however wrong it is about all.

use crate::class::FaultClass;
use crate::clock::SECOND;
use crate::fault::CALM_BEFORE;
use crate::invariants::CheckResult;
use crate::world::SimWorld;
use rc_scheduler::{Capacity, DeviceRecord, Effect, PeerMessage};

/// Most devices that are asked for room for a single task: two at first, and two after each of eight answers.
const ASKED_MAX: usize = 18;

/// Checks an effect of a device, after all devices have met.
pub fn check(world: &mut SimWorld, device: usize, effect: &Effect) -> CheckResult {
    if !world.plan.large || world.plan.class != FaultClass::None || world.now < CALM_BEFORE {
        return Ok(());
    }
    let config = &world.devices[device].config;
    match effect {
        Effect::Send { message: PeerMessage::Members(members), .. } if members.len() == 1 => {
            let sent = world.oracle.member_news.entry((device, members[0].device)).or_default();
            *sent += 1;
            if *sent > 2 * config.neighbours && members[0].device != world.devices[device].id {
                return Err(format!("d{device} has passed news of one member on to {sent} peers"));
            }
        }
        Effect::Send { to, message: PeerMessage::Want(_) } => {
            let asked = world.oracle.asked_for_room.entry(device).or_default();
            asked.insert(*to);
            if asked.len() > ASKED_MAX && world.scripts.len() == 1 {
                return Err(format!("d{device} has asked {} devices for room for one task", asked.len()));
            }
        }
        Effect::Send { to, message: PeerMessage::Record(record) } => {
            let load = record.capacity.cpu_usage_ppm;
            let is_worse = world.oracle.shown_load.insert((device, *to), load).is_some_and(|last| load >= last);
            if is_worse && !world.oracle.asked_for_room.values().any(|asked| asked.contains(&record.device)) {
                return Err(format!("d{device} tells {to} that it is no less busy, and nobody has asked"));
            }
        }
        Effect::Gossip(record) => {
            world.oracle.shown_load.retain(|(of, _), _| *of != device);
            // Half of the rule's pause leaves room for clocks that drift.
            let stretch = ((world.n() - 1) / config.all_beat_up_to) as u64;
            let Some((at, last)) = world.oracle.gossiped.insert(device, (world.now, record.clone())) else {
                return Ok(());
            };
            let tasks = |record: &DeviceRecord| (record.active_tasks, record.queued_tasks, record.affinity.clone());
            let pause = stretch * if tasks(&last) == tasks(record) { stretch.min(8) * 60 } else { 1 } * SECOND / 2;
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
