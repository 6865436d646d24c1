//! Estimates when the data of this coordinator's leases arrives (rules 22c, 28f). The files of a job lie on one device,
//! so their transfers share one link.

use super::locality::data_of;
use crate::core::{LocalContext, Scheduler};
use crate::id::{DeviceId, TaskId};
use crate::message::{MoveOffer, PeerMessage};
use crate::placement::{PlacementCandidate, fits};
use crate::store::RecordEntry;
use crate::time::{MonoTime, TimeSpan};
use alloc::collections::BTreeMap;
use alloc::vec::Vec;

/// A shorter transfer is not worth planning for.
pub(crate) const FETCH_MIN: TimeSpan = TimeSpan::from_ms(50);

/// Whether a task is a bulk command (rule 28e) with large data.
pub(crate) fn is_bulk_with_data(env: &LocalContext, entry: &RecordEntry) -> bool {
    env.is_bulk_command(entry.spec())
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
}

/// The transfers by holder and task.
#[derive(Clone, Debug, Default)]
pub(super) struct PlannedTransfers(BTreeMap<DeviceId, BTreeMap<TaskId, PlannedTransfer>>);

impl PlannedTransfers {
    pub(super) fn add(&mut self, now: MonoTime, (device, task): (DeviceId, TaskId), takes: TimeSpan, has_slot: bool) {
        let ends = now + self.backlog(now) + takes;
        self.0
            .entry(device)
            .or_default()
            .insert(task, PlannedTransfer { takes, ends, has_slot_since: has_slot.then_some(now) });
    }

    /// A lease is over, and the next one on its device gets the slot.
    pub(super) fn closed(&mut self, now: MonoTime, device: DeviceId, task: TaskId) {
        let Some(open) = self.0.get_mut(&device) else { return };
        if open.remove(&task).is_none_or(|over| over.has_slot_since.is_some())
            && let Some(next) = open.values_mut().filter(|it| it.has_slot_since.is_none()).min_by_key(|it| it.ends)
        {
            next.has_slot_since = Some(now);
        }
        self.0.retain(|_, open| !open.is_empty());
    }

    pub(super) fn get(&self, device: DeviceId, task: TaskId) -> Option<PlannedTransfer> {
        self.0.get(&device)?.get(&task).copied()
    }

    pub(super) fn go_to(&self, device: DeviceId) -> bool {
        self.0.contains_key(&device)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The time until the link is free.
    pub(super) fn backlog(&self, now: MonoTime) -> TimeSpan {
        let open = self.0.values().flat_map(BTreeMap::values);
        TimeSpan(open.map(|it| it.ends.since(now).min(it.takes).0).fold(0, u64::saturating_add))
    }
}

impl Scheduler {
    /// Asks for leases back whose data is still on its way, as many as this device has idle cores. Returns whether there
    /// are such leases.
    pub(super) fn recall_transfers(&mut self) -> bool {
        let (me, mut unstarted) = (self.env.me(), Vec::new());
        for (device, open) in &self.coordinator.transfers.0 {
            let could_return = |entry: &&RecordEntry| {
                entry.record().resolve().lease.is_some_and(|lease| entry.seen().running(lease.epoch).is_none())
                    && fits(entry.spec(), &PlacementCandidate::new(self.devices.own()))
                    && self.coordinator.objections(&self.env, &self.peers, entry).against(self.devices.own()) == 0
            };
            let count = open.keys().filter_map(|task| self.store.get(*task)).filter(could_return).count() as u32;
            unstarted.extend((count > 0 && *device != me).then_some((*device, count)));
        }
        unstarted.sort_by_key(|(device, _)| self.coordinator.runs.speeds().class_of(*device));

        let cores = super::slow_devices::cores_of(self.devices.own()).saturating_sub(self.coordinator.counted_at(me).0);
        let mut idle = cores.min(self.chooser().idle_slots(me));
        for (device, count) in &unstarted {
            let count = idle.min(*count);
            if count > 0 {
                idle -= count;
                self.agenda.send(*device, PeerMessage::Move(MoveOffer { count, to: me }));
            }
        }
        !unstarted.is_empty()
    }
}
