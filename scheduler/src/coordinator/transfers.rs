//! Estimates when the data of this coordinator's leases arrives (rules 22c, 28f). The files of a job lie on one device,
//! so their transfers share one link.
//!
//! An estimate for each transfer alone would make later leases look overdue while they only queue for that link. Suppose that
//! three leases are granted at once, and that each input takes 4 s. The inputs are then expected after 4, 8 and 12 s, although
//! they go to three devices. A command is expected to start when its input has arrived and its lease has a slot.

use super::locality::data_of;
use crate::core::LocalContext;
use crate::id::{DeviceId, TaskId};
use crate::store::RecordEntry;
use crate::time::{MonoTime, TimeSpan};
use alloc::collections::BTreeMap;

/// A shorter transfer is not worth planning for.
pub(crate) const FETCH_MIN: TimeSpan = TimeSpan::from_ms(50);

/// Whether a task is a command of a job with large data.
pub(crate) fn is_job_with_data(env: &LocalContext, entry: &RecordEntry) -> bool {
    super::faults::traits_of(env, entry).is_job_command
        && data_of(env, Some(entry), entry.spec(), entry.record()).is_some_and(|data| !data.blobs.is_empty())
}

/// The transfer for an open lease.
#[derive(Clone, Copy, Debug)]
pub(super) struct PlannedTransfer {
    pub(super) takes: TimeSpan,
    ends: MonoTime,
    /// Since when the lease has a slot.
    pub(super) has_slot_since: Option<MonoTime>,
}

impl PlannedTransfer {
    /// When its command starts; `None` while the lease waits for a slot.
    pub(super) fn command_starts(self) -> Option<MonoTime> {
        self.has_slot_since.map(|since| since.max(self.ends))
    }
}

/// The transfers of all open leases.
#[derive(Clone, Debug, Default)]
pub(super) struct PlannedTransfers {
    by_holder: BTreeMap<DeviceId, BTreeMap<TaskId, PlannedTransfer>>,
}

impl PlannedTransfers {
    pub(super) fn add(&mut self, now: MonoTime, device: DeviceId, task: TaskId, takes: TimeSpan, has_slot: bool) {
        let ends = now + self.backlog(now) + takes;
        self.by_holder
            .entry(device)
            .or_default()
            .insert(task, PlannedTransfer { takes, ends, has_slot_since: has_slot.then_some(now) });
    }

    pub(super) fn remove(&mut self, device: DeviceId, task: TaskId) -> Option<PlannedTransfer> {
        let transfer = self.by_holder.get_mut(&device)?.remove(&task);
        self.by_holder.retain(|_, open| !open.is_empty());
        transfer
    }

    /// Notes that the next lease on a device gets a slot.
    pub(super) fn slot_freed(&mut self, now: MonoTime, device: DeviceId) {
        let open = self.by_holder.get_mut(&device).into_iter().flat_map(BTreeMap::values_mut);
        if let Some(next) = open.filter(|it| it.has_slot_since.is_none()).min_by_key(|it| it.ends) {
            next.has_slot_since = Some(now);
        }
    }

    pub(super) fn get(&self, device: DeviceId, task: TaskId) -> Option<PlannedTransfer> {
        self.by_holder.get(&device)?.get(&task).copied()
    }

    /// Whether any transfer goes to a device.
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
