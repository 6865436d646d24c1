//! A reported end (on two disks) stays the end for everybody, unless a different decision came from a device that was
//! cut off from every disk with the first one: a split, visible in the trace.

use super::only_reported_tasks_are_purged::{is_another, numbers};
use crate::oracle::{DeviceSet, ObservedEnd, same_end, status_of};
use crate::world::SimWorld;
use rc_scheduler::{FactKey, FactRecord, Status, TaskId};

/// The end that a record reports to a client, if it has one.
#[must_use]
pub fn read(world: &SimWorld, device: usize, task: TaskId, record: &FactRecord) -> Option<ObservedEnd> {
    let state = record.resolve();
    let status = state.status();
    if !status.is_terminal() {
        return None;
    }
    let settled = state.settled?.clone();
    let key = FactKey::Settled(settled.round, settled.term, settled.by, settled.by_inc);
    let holders = DeviceSet::of(world.n(), |i| world.devices[i].disk.has(task, &key));
    let claimed = state.committed.map_or(0, |committed| committed.disks);
    let accepted_as = numbers(task, record.facts()).collect();
    Some(ObservedEnd { at: world.now, device, status, settled, claimed, holders, accepted_as })
}

/// Compares a reported end with earlier ones; `true`: it differs, with an excuse.
pub fn check(world: &SimWorld, task: TaskId, told: &ObservedEnd) -> Result<bool, String> {
    if status_of(&told.settled.verdict) != told.status {
        return Err(format!(
            "{} is reported as {} but decided as {:?}",
            world.names.t(task),
            told.status,
            told.settled.verdict
        ));
    }
    let earlier = world.oracle.told.get(&(task, told.settled.round));
    let differs = |first: &&ObservedEnd| {
        !same_end(&first.settled, &told.settled) && !is_another(world, &first.accepted_as, &told.accepted_as)
    };
    // No user can retry a completed task, so a later round changes that end, too.
    let before = world.oracle.told.range((task, 0)..(task, told.settled.round)).flat_map(|(_, told)| told);
    let is_final =
        |first: &&ObservedEnd| first.status == Status::Completed && first.claimed > 1 && world.plan.class.is_strict();
    let Some(first) = earlier.into_iter().flatten().chain(before.filter(is_final)).find(differs) else {
        return Ok(false);
    };
    if first.claimed < 2 && world.n() > 1 && !world.plan.class.is_calm() {
        return Ok(true);
    }
    let written =
        world.oracle.settlements.get(&task).into_iter().flatten().find(|(settled, _)| *settled == told.settled);
    let apart = written.is_some_and(|(_, written)| written.contacts.and(first.holders).is_empty());
    // The decision made second had the excuse.
    let first_written =
        world.oracle.settlements.get(&task).into_iter().flatten().find(|(settled, _)| *settled == first.settled);
    let first_apart = first_written.is_some_and(|(_, first_written)| {
        written.is_some_and(|(_, second)| {
            first_written.at > second.at && first_written.contacts.0 & (1 << second.device) == 0
        })
    });
    // A contact that stored the first end only after the second decision could not have prevented that.
    let crossed = first_written.zip(written).is_some_and(|((_, first_written), (_, second))| {
        first_written.at < second.at && second.contacts.and(second.informed).is_empty()
    });
    if !world.plan.class.is_strict() && (apart || first_apart || crossed) {
        return Ok(true);
    }
    Err(format!(
        "{} was reported at {} µs by d{} as {:?} (term {}, on disks {:b}), and now by d{} as {:?} (term {}, written by d{} at {} µs in contact with {:b})",
        world.names.t(task),
        first.at,
        first.device,
        first.settled.verdict,
        first.settled.term,
        first.holders.0,
        told.device,
        told.settled.verdict,
        told.settled.term,
        written.map_or(99, |(_, w)| w.device),
        written.map_or(0, |(_, w)| w.at),
        written.map_or(0, |(_, w)| w.contacts.0),
    ))
}
