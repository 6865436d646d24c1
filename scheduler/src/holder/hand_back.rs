//! Hands waiting leases back that could start elsewhere (rule 28a).

use super::LeasePhase;
use crate::coordinator::{Coordinator, is_job_with_data};
use crate::core::{LocalContext, Scheduler};
use crate::device::{DeviceRecord, DeviceRecords};
use crate::effect::StopReason;
use crate::id::{DeviceId, TaskId};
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
pub(super) fn order_inputs<'a>(
    env: &LocalContext,
    devices: &DeviceRecords,
    coordinator: &'a Coordinator,
) -> OrderInputs<'a> {
    OrderInputs { now: env.now(), runs: coordinator.runs(), supply: ResourceSupply::of(&devices.own().capacity) }
}

impl Scheduler {
    /// Handles a coordinator's request to move its leases from this device to an idle one.
    pub(crate) fn handle_move(&mut self, granter: DeviceId, offer: MoveOffer) {
        // An offer to move nothing has another meaning: the coordinator gives up the copies here whose originals run on
        // `offer.to`.
        if offer.count == 0 {
            return self.end_trials(granter, offer.to);
        }
        let Some(target) = self.devices.get(offer.to) else { return };
        let count = offer.count as usize;

        let mut going = self.long_waiting_leases(granter, target, count);
        // The coordinator asks for its leases itself, so it has run out of work. If it is at least as fast, it also
        // gets the commands that have not started here and whose data it has, however briefly they have waited (rule
        // 28e).
        let speeds = self.coordinator.runs().speeds();
        if offer.to == granter && speeds.class_of(granter) >= speeds.class_of(self.env.me()) {
            self.add_unstarted_leases(target, &mut going);
        }

        let why = too_busy(&self.devices);
        for task in going.into_iter().take(count) {
            if self.holder.queue.contains(task) {
                self.release(task, why);
            } else {
                // The attempt has a slot, but is still waiting for its data.
                self.holder.stop(task, StopReason::Drained, &mut self.agenda);
            }
        }
    }

    /// Up to `count` leases of a coordinator that have waited long here, or will, and could start on `target`. The
    /// lease whose turn is next comes first.
    fn long_waiting_leases(&self, granter: DeviceId, target: &DeviceRecord, count: usize) -> Vec<TaskId> {
        let now = self.env.now();
        let after = self.env.config().move_after;
        let slots = u64::from(self.devices.own().capacity.max_concurrent_tasks.max(1));

        let mut work_ahead = TimeSpan::ZERO;
        let mut going = Vec::new();
        for (task, takes) in self.holder.queue.in_order(&order_inputs(&self.env, &self.devices, &self.coordinator)) {
            if going.len() >= count {
                break;
            }
            let expected_wait = TimeSpan(work_ahead.0 / slots);
            work_ahead.0 += takes.0;
            let Some(run) = self.holder.runs.get(task).filter(|run| run.by == granter) else { continue };
            if now.since(run.started) < after && expected_wait < after {
                continue;
            }
            if self.store.get(task).is_some_and(|entry| self.could_start_on(entry, target)) {
                going.push(task);
            }
        }
        going
    }

    /// Adds the leases of a coordinator whose commands have not started, and whose data that coordinator has. Waiting
    /// leases come first, and among equal ones the latest.
    fn add_unstarted_leases(&self, granter: &DeviceRecord, going: &mut Vec<TaskId>) {
        let unstarted = self.holder.runs.iter().filter(|(task, run)| {
            run.by == granter.device
                && run.started_wall_ms.is_none()
                && !matches!(run.phase, LeasePhase::Stopping(_))
                && !going.contains(task)
                && self.store.get(*task).is_some_and(|entry| self.could_return_to_data(entry, granter))
        });
        let mut unstarted: Vec<_> =
            unstarted.map(|(task, run)| (run.phase == LeasePhase::Waiting, run.started, task)).collect();
        unstarted.sort_unstable();
        going.extend(unstarted.into_iter().rev().map(|(.., task)| task));
    }

    /// Whether a command's data is on `source`, which alone has accepted it, and the command could start there.
    fn could_return_to_data(&self, entry: &RecordEntry, source: &DeviceRecord) -> bool {
        entry.acceptors().eq([source.device])
            && is_job_with_data(&self.env, entry)
            && self.could_start_on(entry, source)
            && !has_failed_or_released(entry, self.env.me())
    }

    fn could_start_on(&self, entry: &RecordEntry, target: &DeviceRecord) -> bool {
        let objections = self.coordinator.objections(&self.env, &self.peers, &self.devices, entry);
        fits(entry.spec(), &PlacementCandidate::new(target))
            && has_room_for(entry.spec(), &target.capacity)
            && !has_failed_or_released(entry, target.device)
            && !objections.are_worth_waiting(objections.against(target))
    }

    /// Stops the copies that a coordinator has leased to this device, if their originals still run on `holder`. Such a
    /// copy was a *trial*: the original seemed late, but the copy has not finished in the time that it was given (rule
    /// 28e).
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
fn has_failed_or_released(entry: &RecordEntry, device: DeviceId) -> bool {
    entry.record().facts().any(|fact| match fact {
        Fact::Closed(closed) => {
            closed.by == device && !matches!(&closed.close, LeaseEnd::Finished(outcome) if outcome.is_ok())
        }
        _ => false,
    })
}
