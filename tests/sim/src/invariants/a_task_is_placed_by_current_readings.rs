//! Without faults, a task that needs an idle processor does not start on a device that other programs keep busy,
//! although the coordinator was not told when they began.

use super::Broken;
use crate::class::Class;
use crate::oracle::Started;
use crate::world::World;
use rc_scheduler::Start;

/// Checks a start. Scenes fix the load of a device seconds before they submit such a task.
pub fn check(world: &World, start: &Start, started: Started) -> Broken {
    match (start.spec.requirements.max_cpu_usage_ppm, world.devices[started.device].load) {
        (Some(most), Some(load)) if load > most && world.plan.class == Class::None => {
            Err(format!("d{} starts {} under a load of {load} ppm", started.device, world.names.t(start.task)))
        }
        _ => Ok(()),
    }
}
