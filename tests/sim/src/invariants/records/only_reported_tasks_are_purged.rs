//! Only tasks whose end was reported are purged, not before the shortest retention is over, and no device that could
//! know of it starts them again.

use crate::clock::SECOND;
use crate::invariants::CheckResult;
use crate::oracle::{AcceptanceKey, DeviceSet, ObservedStart};
use crate::world::SimWorld;
use rc_scheduler::{Fact, StartAttempt, TaskId};

/// Checks a device that drops a record or replaces it by a tombstone.
pub fn purges(world: &mut SimWorld, device: usize, task: TaskId) {
    let accepted = world.oracle.accepted.get(&task);
    if world.devices[device].disk.full && accepted.is_none_or(|accepted| accepted.disks.0 & 1 << device == 0) {
        // It refuses the submit.
        return;
    }
    let told = first_told(world, task);
    let known = world.oracle.purged.contains_key(&task);
    let numbers = accepted_as(world, device, task);
    world.oracle.purged_as.extend(numbers);
    world.oracle.purged.entry(task).or_default().0 |= 1 << device;
    let Some(told) = told else {
        let text = format!("d{device} purges {}, whose end was never reported", world.names.t(task));
        world.fail("only_reported_tasks_are_purged", text);
        return;
    };
    // Running time is counted in whole seconds, and clocks drift.
    let configs = || world.devices.iter().map(|device| &device.config);
    let shortest = configs().map(|config| config.retention.0).min().unwrap_or(0);
    let is_one_batch =
        world.scripts.first().is_some_and(|first| !first.asks.is_empty() && first.batch + 1 == world.scripts.len());
    let room = if is_one_batch { 11 } else { 1 };
    let crowded = configs().any(|config| config.ended_tasks_max * room < world.scripts.len() * 2);
    // The acceptor of a batch has all of its tasks, and counts from the end of the last one.
    let told = match is_one_batch && world.scripts[0].device == device {
        true => world.tasks.values().map(|task| first_told(world, *task).unwrap_or(world.now)).fold(told, u64::max),
        false => told,
    };
    if !known && !crowded && world.now + 2 * SECOND < told + shortest {
        let text = format!("d{device} purges {} after {} µs", world.names.t(task), world.now - told);
        world.fail("only_reported_tasks_are_purged", text);
    }
}

/// The time of the first report of a task's end.
fn first_told(world: &SimWorld, task: TaskId) -> Option<u64> {
    world.oracle.told.range((task, 0)..=(task, u32::MAX)).flat_map(|(_, told)| told).map(|told| told.at).min()
}

/// Checks a start.
pub fn check(world: &SimWorld, start: &StartAttempt, started: ObservedStart) -> CheckResult {
    if world.oracle.reopens.contains(&start.task) {
        // A retry may come from a device that does not know of the purge yet.
        return Ok(());
    }
    let purged = world.oracle.purged.get(&start.task).copied().unwrap_or_default();
    if purged.and(DeviceSet(started.contacts.0 & !(1 << started.device))).is_empty() {
        return Ok(());
    }
    // The same key was accepted by a device that met no one before the purge: the task starts again as if submitted
    // later.
    if accepted_as(world, started.device, start.task).iter().any(|number| !world.oracle.purged_as.contains(number)) {
        return Ok(());
    }
    Err(format!("d{} starts {}, which d{:b} have purged", started.device, world.names.t(start.task), purged.0))
}

/// Whether these are two different tasks with the same id: a keyed task may be accepted again after its purge, or was
/// accepted by a device nobody had met. `first` and `next` are the numbers under which each was accepted.
pub(crate) fn is_another(world: &SimWorld, first: &[AcceptanceKey], next: &[AcceptanceKey]) -> bool {
    first.iter().all(|number| world.oracle.purged_as.contains(number) && !next.contains(number))
}

/// The numbers under which a device has a task, on disk or in memory.
pub(crate) fn accepted_as(world: &SimWorld, device: usize, task: TaskId) -> Vec<AcceptanceKey> {
    let device = &world.devices[device];
    let known = device.core.as_ref().and_then(|core| core.view().record(task));
    let known = known.into_iter().flat_map(rc_scheduler::FactRecord::facts);
    numbers(task, device.disk.facts(task).chain(known)).collect()
}

/// The numbers under which a task with these facts was accepted.
pub(crate) fn numbers<'a>(task: TaskId, facts: impl Iterator<Item = &'a Fact>) -> impl Iterator<Item = AcceptanceKey> {
    facts.filter_map(move |fact| match fact {
        Fact::Submitted(submitted) => Some((task, submitted.by, submitted.nonce)),
        _ => None,
    })
}
