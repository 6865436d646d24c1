//! With one failure at a time and no split, a task with side effects never runs on two devices at once. Copies do
//! not count: a sandbox keeps them from side effects.

use crate::clock::{SECOND, TrueMicros};
use crate::invariants::CheckResult;
use crate::oracle::ObservedStart;
use crate::world::{AttemptStage, SimWorld};
use rc_scheduler::{Epoch, StartAttempt, TaskId};
use std::collections::{BTreeMap, BTreeSet};

/// The longest time that a stopped attempt may take to end.
pub const STOPS_WITHIN: TrueMicros = SECOND / 2;

/// Time for devices separated by a split to find each other and ask what they missed.
const REUNITED_WITHIN: TrueMicros = 3 * SECOND;

/// Checks a start.
pub fn check(world: &SimWorld, start: &StartAttempt, started: ObservedStart) -> CheckResult {
    let is_copy = |epoch| world.oracle.copies.contains_key(&(start.task, epoch));
    if world.plan.class.may_overlap() || !start.spec.side_effects || is_copy(start.epoch) {
        return Ok(());
    }
    for (index, device) in world.devices.iter().enumerate() {
        let other = device.executor.of(start.task).find(|(epoch, run)| {
            *epoch != start.epoch
                && !is_copy(*epoch)
                && run.stage != AttemptStage::Stopping
                && device.executor.asleep_since.is_none()
        });
        if let Some((epoch, run)) = other
            && !is_split(world)
        {
            return Err(format!(
                "d{} starts {} under lease {}, while d{index} has run it since {} µs under lease {epoch}",
                started.device,
                world.names.t(start.task),
                start.epoch,
                run.started
            ));
        }
    }
    Ok(())
}

/// Whether cuts may have split the devices; with two devices, one cut does.
fn is_split(world: &SimWorld) -> bool {
    world.net.was_split(world.now.saturating_sub(REUNITED_WITHIN))
}

/// The tasks that two devices run now, with both leases. An overlap longer than [`STOPS_WITHIN`] breaks the promise: an
/// attempt that slept through its loss must have been stopped by then.
#[must_use]
pub fn overlaps(world: &SimWorld) -> BTreeSet<(TaskId, Epoch, Epoch)> {
    let mut found = BTreeSet::new();
    let mut running: BTreeMap<TaskId, Epoch> = BTreeMap::new();
    if world.plan.class.may_overlap() || is_split(world) {
        return found;
    }
    for device in world.devices.iter().filter(|device| device.is_awake()) {
        for ((task, epoch), run) in &device.executor.runs {
            if run.side_effects
                && !world.oracle.copies.contains_key(&(*task, *epoch))
                && run.stage != AttemptStage::Stopping
                && let Some(other) = running.insert(*task, *epoch)
            {
                found.insert((*task, other, *epoch));
            }
        }
    }
    found
}
