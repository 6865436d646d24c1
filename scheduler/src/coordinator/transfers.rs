//! Estimates when the data of this coordinator's leases arrives (rules 22c, 28f). The files of a job lie on one device,
//! so their transfers share one link.

use super::chooser::DeviceChooser;
use super::locality::data_of;
use super::offer::{DeviceOffer, LeaseRoom};
use super::slow_devices::fits_when_free;
use crate::core::{LocalContext, Scheduler};
use crate::id::{DeviceId, TaskId};
use crate::message::{MoveOffer, PeerMessage};
use crate::placement::{PlacementCandidate, fits};
use crate::queue::TaskClass;
use crate::store::RecordEntry;
use crate::task::TaskSpec;
use crate::time::{MonoTime, TimeSpan};
use alloc::collections::BTreeMap;
use alloc::vec::Vec;

/// A shorter transfer is not worth planning for.
pub(crate) const FETCH_MIN: TimeSpan = TimeSpan::from_ms(50);

/// A start may be reported this much later than it was planned, however short the transfer is.
const OVERDUE_MIN: TimeSpan = TimeSpan::from_secs(1);
/// The longest time that a recall is expected to take on a link that transfers fill. A recalled command waits as long
/// for the device with its data.
const RECALL_TIME: TimeSpan = TimeSpan::from_secs(4);

/// Whether a task is a command of a job with large data.
pub(crate) fn is_job_with_data(env: &LocalContext, entry: &RecordEntry) -> bool {
    super::faults::traits_of(env, entry).is_job_command
        && data_of(env, Some(entry), entry.spec(), entry.record()).is_some_and(|data| !data.blobs.is_empty())
}

/// The transfer for an open lease.
#[derive(Clone, Copy, Debug)]
pub(super) struct PlannedTransfer {
    takes: TimeSpan,
    ends: MonoTime,
    /// Since when the lease has a slot.
    has_slot_since: Option<MonoTime>,
}

impl PlannedTransfer {
    /// When its command starts; `None` while the lease waits for a slot.
    pub(super) fn command_starts(self) -> Option<MonoTime> {
        self.has_slot_since.map(|since| since.max(self.ends))
    }

    /// The time since its command should have started, if that was long ago.
    fn overdue(self, now: MonoTime) -> Option<TimeSpan> {
        self.command_starts().map(|start| now.since(start)).filter(|late| *late > self.takes.max(OVERDUE_MIN))
    }
}

/// The transfers of all open leases.
#[derive(Clone, Debug, Default)]
pub(super) struct PlannedTransfers {
    by_holder: BTreeMap<DeviceId, BTreeMap<TaskId, PlannedTransfer>>,
    /// Until then, even a lease without a transfer would be late behind the data on the link.
    busy_until: MonoTime,
}

impl PlannedTransfers {
    pub(super) fn add(&mut self, now: MonoTime, (device, task): (DeviceId, TaskId), takes: TimeSpan, has_slot: bool) {
        let ends = now + self.backlog(now) + takes;
        self.by_holder
            .entry(device)
            .or_default()
            .insert(task, PlannedTransfer { takes, ends, has_slot_since: has_slot.then_some(now) });
    }

    /// A lease is over, and the next one on its device gets the slot.
    pub(super) fn closed(&mut self, now: MonoTime, device: DeviceId, task: TaskId) {
        let Some(open) = self.by_holder.get_mut(&device) else { return };
        if open.remove(&task).is_none_or(|over| over.has_slot_since.is_some())
            && let Some(next) = open.values_mut().filter(|it| it.has_slot_since.is_none()).min_by_key(|it| it.ends)
        {
            next.has_slot_since = Some(now);
        }
        self.by_holder.retain(|_, open| !open.is_empty());
    }

    pub(super) fn get(&self, device: DeviceId, task: TaskId) -> Option<PlannedTransfer> {
        self.by_holder.get(&device)?.get(&task).copied()
    }

    pub(super) fn go_to(&self, device: DeviceId) -> bool {
        self.by_holder.contains_key(&device)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.by_holder.is_empty()
    }

    /// The time until the link is free.
    pub(super) fn backlog(&self, now: MonoTime) -> TimeSpan {
        let open = self.by_holder.values().flat_map(BTreeMap::values);
        TimeSpan(open.map(|it| it.ends.since(now).min(it.takes).0).fold(0, u64::saturating_add))
    }
}

impl DeviceChooser<'_> {
    /// Keeps a command here while the link is full, and from a device that has returned it and would not do so again.
    pub(super) fn keep_recalled(&self, entry: &RecordEntry, class: TaskClass, offers: &mut [DeviceOffer<'_>]) {
        let now = self.env.now();
        let is_full = now < self.coordinator.transfers.busy_until;
        let may_wait = || self.coordinator.queue.held_since(class).is_none_or(|since| now < since + RECALL_TIME);
        let returned_by = entry.record().resolve().closed.filter(|_| may_wait()).map(|closed| closed.by);
        if (is_full || returned_by.is_some())
            && let [here, others @ ..] = offers
            && entry.acceptors().eq([here.candidate.record.device])
            && is_job_with_data(self.env, entry)
            && !here.avoid
            && fits_when_free(entry.spec(), here)
        {
            let late = others.iter_mut().filter(|offer| is_full || returned_by == Some(offer.candidate.record.device));
            late.for_each(|offer| offer.room = LeaseRoom::No);
        }
    }
}

impl Scheduler {
    /// Asks for leases back whose data is still on its way: as many as this device has idle cores, and near the end of a
    /// job all of a holder that is overdue. Returns whether there are such leases.
    pub(super) fn recall_transfers(&mut self) -> bool {
        let (me, now, mut unstarted) = (self.env.me(), self.env.now(), Vec::new());
        for (device, open) in self.coordinator.transfers.by_holder.iter().filter(|(device, _)| **device != me) {
            let could_return = |entry: &&RecordEntry| {
                entry.record().resolve().lease.is_some_and(|lease| entry.seen().running(lease.epoch).is_none())
                    && fits(entry.spec(), &PlacementCandidate::new(self.devices.own()))
                    && self
                        .coordinator
                        .objections(&self.env, &self.peers, &self.devices, entry)
                        .against(self.devices.own())
                        == 0
            };
            let (mut count, mut takes_all) = (0, false);
            for (task, transfer) in open {
                let Some(entry) = self.store.get(*task).filter(could_return) else { continue };
                count += 1;
                takes_all |= transfer.overdue(now).is_some_and(|late| self.runs_out_of_work(entry.spec(), late));
            }
            unstarted.extend((count > 0).then_some((*device, count, takes_all)));
        }
        unstarted.sort_by_key(|(device, ..)| self.coordinator.runs.speeds().class_of(*device));

        let cores = super::slow_devices::cores_of(self.devices.own()).saturating_sub(self.coordinator.counted_at(me).0);
        let mut idle = cores.min(self.chooser().idle_slots(me));
        for (device, count, takes_all) in &unstarted {
            let count = if *takes_all { *count } else { idle.min(*count) };
            if *takes_all {
                self.coordinator.transfers.busy_until = now + RECALL_TIME;
            }
            if count > 0 {
                idle = idle.saturating_sub(count);
                self.agenda.send(*device, PeerMessage::Move(MoveOffer { count, to: me }));
            }
        }
        !unstarted.is_empty()
    }

    /// Whether this device works on tasks like this one, and would soon be done with all that are left. The later a
    /// transfer is, the slower its link, and the longer its recall takes.
    fn runs_out_of_work(&self, spec: &TaskSpec, late: TimeSpan) -> bool {
        let (me, now) = (self.env.me(), self.env.now());
        let Some(usual) = self.coordinator.runs.usual(&spec.task_type, now) else { return false };
        let places = self
            .coordinator
            .leased_to(me)
            .filter_map(|task| (self.env.data_reader().job)(self.store.get(task)?.spec()));
        let following = places.map(|place| place.following).min().unwrap_or(0);

        let running = u64::from(self.coordinator.counted_at(me).0);
        let left =
            following.max(self.coordinator.queue.worth(usual, &self.coordinator.runs, now)).saturating_add(running);
        let slots = u64::from(self.devices.own().capacity.max_concurrent_tasks);
        running > 0 && usual.0.saturating_mul(left) <= late.0.saturating_mul(2).min(RECALL_TIME.0) * slots
    }
}
