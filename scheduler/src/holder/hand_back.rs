//! Hands waiting leases back that could start elsewhere (rule 28a).

use super::LeasePhase;
use crate::coordinator::{Coordinator, is_job_with_data};
use crate::core::{LocalContext, Scheduler};
use crate::device::DeviceRecords;
use crate::effect::StopReason;
use crate::id::DeviceId;
use crate::message::MoveOffer;
use crate::placement::{PlacementCandidate, ResourceSupply, fits};
use crate::queue::OrderInputs;
use crate::record::{Fact, LeaseEnd, RefusalGrounds, ReleaseReason};
use crate::reservation::has_room_for;
use crate::store::RecordEntry;
use crate::time::TimeSpan;
use alloc::vec::Vec;

/// The reason with which an unstarted lease is handed back by a busy device.
pub(super) fn too_busy(devices: &DeviceRecords) -> ReleaseReason {
    ReleaseReason::Refused { record_sequence: devices.own().sequence, grounds: RefusalGrounds::Busy }
}

/// The inputs for ordering the leases that wait here.
pub(super) fn scale<'a>(env: &LocalContext, devices: &DeviceRecords, coordinator: &'a Coordinator) -> OrderInputs<'a> {
    OrderInputs { now: env.now(), runs: coordinator.runs(), supply: ResourceSupply::of(&devices.own().capacity) }
}

impl Scheduler {
    /// Handles a coordinator's request to move leases to an idle device: hands back leases of its own that have waited
    /// long here, or will; those whose turn is next first.
    pub(crate) fn handle_move(&mut self, granter: DeviceId, back: MoveOffer) {
        if back.count == 0 {
            return self.end_trials(granter, back.to);
        }
        let Some(record) = self.devices.get(back.to) else { return };
        let there = PlacementCandidate::new(record);
        let could_start = |entry: &RecordEntry| {
            let objections = self.coordinator.objections(&self.env, &self.peers, &self.devices, entry);
            fits(entry.spec(), &there)
                && has_room_for(entry.spec(), &record.capacity)
                && !has_been_at(entry, back.to)
                && !objections.are_worth_waiting(objections.against(record))
        };
        let (now, after) = (self.env.now(), self.env.config().move_after);
        let slots = u64::from(self.devices.own().capacity.max_concurrent_tasks.max(1));
        let mut ahead = TimeSpan::ZERO;
        let mut going = Vec::new();
        for (task, takes) in self.holder.queue.in_order(&scale(&self.env, &self.devices, &self.coordinator)) {
            if going.len() >= back.count as usize {
                break;
            }
            let waits = TimeSpan(ahead.0 / slots);
            ahead.0 += takes.0;
            let Some(run) = self.holder.runs.get(task).filter(|run| run.by == granter) else { continue };
            if now.since(run.started) < after && waits < after {
                continue;
            }
            if self.store.get(task).is_some_and(could_start) {
                going.push(task);
            }
        }

        // Rule 28e: the device with the data is at least as fast, and has run out of work.
        let speeds = self.coordinator.runs().speeds();
        if back.to == granter && speeds.class_of(granter) >= speeds.class_of(self.env.me()) {
            let is_from_there = |entry: &RecordEntry| {
                entry.acceptors().eq([granter])
                    && is_job_with_data(&self.env, entry)
                    && could_start(entry)
                    && !has_been_at(entry, self.env.me())
            };
            let unstarted = self.holder.runs.iter().filter(|(task, run)| {
                run.by == granter
                    && run.started_wall_ms.is_none()
                    && !matches!(run.phase, LeasePhase::Stopping(_))
                    && !going.contains(task)
                    && self.store.get(*task).is_some_and(is_from_there)
            });
            let mut unstarted: Vec<_> =
                unstarted.map(|(task, run)| (run.phase == LeasePhase::Waiting, run.started, task)).collect();
            unstarted.sort_unstable();
            going.extend(unstarted.into_iter().rev().map(|(.., task)| task));
        }

        let why = too_busy(&self.devices);
        for task in going.into_iter().take(back.count as usize) {
            if self.holder.queue.contains(task) {
                self.release(task, why);
            } else {
                self.holder.stop(task, StopReason::Drained, &mut self.agenda);
            }
        }
    }

    /// Gives up the copies of a coordinator's attempts that go on at `holder` (rule 28e).
    fn end_trials(&mut self, granter: DeviceId, holder: DeviceId) {
        let goes_on = |entry: &RecordEntry| entry.record().resolve().lease_to(holder).is_some();
        let copies = self.holder.runs.iter().filter(|(_, run)| run.is_copy && run.by == granter);
        let trials = copies.filter(|(task, _)| self.store.get(*task).is_some_and(goes_on));
        for (task, phase) in Vec::from_iter(trials.map(|(task, run)| (task, run.phase))) {
            match phase {
                LeasePhase::Waiting => self.release(task, ReleaseReason::Drained),
                LeasePhase::Running => self.holder.stop(task, StopReason::Drained, &mut self.agenda),
                LeasePhase::Stopping(_) => {}
            }
        }
    }
}

/// Whether a device failed the task or gave it back before, so that moving it there is pointless.
fn has_been_at(entry: &RecordEntry, device: DeviceId) -> bool {
    entry.record().facts().any(|fact| match fact {
        Fact::Closed(closed) => {
            closed.by == device && !matches!(&closed.close, LeaseEnd::Finished(outcome) if outcome.is_ok())
        }
        _ => false,
    })
}
