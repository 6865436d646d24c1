//! A device's record tells how much memory work can get there after the stop of a replica, and whether exclusive work can
//! start.

use crate::invariants::CheckResult;
use crate::scenes::replica;
use crate::world::{SimAttempt, SimWorld};
use rc_scheduler::reservation::{Reservation, ReservationNote, has_room_without};
use rc_scheduler::service::{is_replica, listed_replicas, sleeping_replicas};
use rc_scheduler::{Capacity, TaskSpec};

/// The work that is asked about needs 1 to this many equal parts of the device's memory.
const MEMORY_PARTS: u64 = 16;

/// Checks the stop of each replica, on all devices whose record lists the replicas that run.
pub fn check(world: &SimWorld) -> CheckResult {
    for (device, it) in world.devices.iter().enumerate().filter(|_| world.plan.class.is_calm()) {
        let Some(has) = it.core.as_ref().map(|core| &core.view().own().capacity) else { continue };
        let Some(note) = ReservationNote::of(has) else { continue };
        let replicas = Vec::from_iter(it.executor.runs.values().filter(|run| world.replica_of(run).is_some()));
        let is_listed = |run: &&SimAttempt| listed_replicas(has).any(|(id, _)| Some(id) == world.replica_of(run));
        if replicas.len() != listed_replicas(has).count() || !replicas.iter().all(is_listed) {
            continue;
        }

        for stopping in 0..replicas.len() {
            let mut staying = replicas.clone();
            let stopping = staying.remove(stopping);
            check_stop(world, has, note.budget_bytes, stopping, &staying)
                .map_err(|text| format!("after the stop of a replica on d{device}, {text}"))?;
        }
    }
    Ok(())
}

fn check_stop(
    world: &SimWorld,
    has: &Capacity,
    budget: u64,
    stopping: &SimAttempt,
    staying: &[&SimAttempt],
) -> CheckResult {
    let spec_of = |run: &SimAttempt| &world.scripts[run.script].spec;
    let ended = Vec::from_iter(world.replica_of(stopping).map(|id| (id, Reservation::of(spec_of(stopping)))));
    let sleeps = |run: &SimAttempt| sleeping_replicas(has).any(|id| Some(id) == world.replica_of(run));

    for mut work in [TaskSpec::idempotent(), replica(9, 0)] {
        // A sleeping replica lends its room to a task, but not to another replica.
        let in_the_way = Vec::from_iter(staying.iter().filter(|run| is_replica(&work) || !sleeps(run)));
        let reserving = in_the_way.iter().map(|run| spec_of(run));
        let taken: u64 = reserving.filter_map(|spec| spec.requirements.min_memory_bytes).sum();

        for wanted in (1..=MEMORY_PARTS).map(|parts| budget / MEMORY_PARTS * parts) {
            work.requirements.min_memory_bytes = Some(wanted);
            if has_room_without(&work, has, &ended) != (taken + wanted <= budget) {
                return Err(format!("{taken} of {budget} bytes stay reserved, and {wanted} more are misjudged"));
            }
        }

        work.requirements.exclusive = true;
        if has_room_without(&work, has, &ended) != in_the_way.is_empty() {
            return Err(format!("{} replicas stay in the way, and exclusive work is misjudged", in_the_way.len()));
        }
    }
    Ok(())
}
