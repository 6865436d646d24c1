//! Sends tasks to their data (rule 22d). The records of devices lag behind, so a coordinator also remembers where its
//! own leases have taken data, and where they have left results. A wrong belief costs a transfer and nothing else.

use super::chooser::DeviceChooser;
use super::faults::traits_of;
use super::offer::{DeviceOffer, LeaseRoom};
use super::place::ASK_AGAIN;
use crate::core::LocalContext;
use crate::device::DeviceRecord;
use crate::id::{DeviceId, TaskId};
use crate::placement::FetchEstimates;
use crate::queue::{InputSize, TaskClass};
use crate::record::{FactRecord, LeaseEnd};
use crate::store::RecordEntry;
use crate::task::{TaskData, TaskSpec};
use crate::time::{MonoTime, TimeSpan};
use alloc::borrow::Cow;
use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;

/// How long after the start or the end of a lease its holder is believed to have the data.
const BELIEVED: TimeSpan = TimeSpan::from_secs(600);
/// Most pairs of a blob and a device that are remembered.
const SIGHTINGS_MAX: usize = 4_096;
/// A task of Python's executor bundles several function calls. Each call counts like this much input, because more calls
/// lengthen the run just as more input does (rule 22f).
const BYTES_PER_CALL: u64 = 1 << 20;
/// Most tasks of a batch that are searched for one whose data a device has.
const LOOK_AHEAD: usize = 64;

/// A task's large data, read once when it starts to wait here.
#[derive(Clone, Debug, Default)]
pub(crate) enum KnownData {
    /// Not read yet.
    #[default]
    Unread,
    /// The task has no large data.
    Small,
    /// The task has large data.
    Large(Box<TaskData>),
}

/// When the leases of this coordinator last showed that a device has a blob. Not stored. A blob is identified by the first
/// four bytes of its hash. A warm process, which keeps running between tasks, has such a key too, and counts as a blob.
#[derive(Clone, Debug, Default)]
pub(crate) struct BlobSightings(BTreeMap<(u32, DeviceId), MonoTime>);

impl BlobSightings {
    fn note(&mut self, blobs: impl Iterator<Item = u32>, device: DeviceId, now: MonoTime) {
        if self.0.len() >= SIGHTINGS_MAX {
            let mut oldest = Vec::from_iter(self.0.iter().map(|(key, at)| (*at, *key)));
            oldest.sort_unstable();
            for (_, key) in oldest.iter().take(SIGHTINGS_MAX / 2) {
                self.0.remove(key);
            }
        }
        self.0.extend(blobs.map(|blob| ((blob, device), now)));
    }

    fn has(&self, device: DeviceId, blob: u32, now: MonoTime) -> bool {
        self.0.get(&(blob, device)).is_some_and(|at| now < *at + BELIEVED)
    }

    /// Notes that a device got a lease. It has the task's data by the time that another task could start there.
    pub(super) fn leased(&mut self, env: &LocalContext, entry: &RecordEntry, device: DeviceId) {
        self.note(blobs_of(entry), device, env.now());
    }

    /// Notes that a lease is over. Its holder has the data and the results if the attempt ran.
    pub(super) fn closed(&mut self, env: &LocalContext, entry: &RecordEntry, device: DeviceId) {
        let state = entry.record().resolve();
        let closed = [state.closed, state.copy_closed].into_iter().flatten().find(|closed| closed.by == device);
        match closed.map(|closed| &closed.close) {
            Some(LeaseEnd::Finished(outcome)) if !outcome.waits_for_data() && outcome.device_fault().is_none() => {
                let results = env.data_reader().read_results(&outcome.body).unwrap_or_default();
                // The holder has the task's warm process only if the outcome names it.
                let warm = known_data(entry).and_then(|data| data.warm);
                let warm = warm.filter(|key| (env.data_reader().results)(&outcome.body).contains_key(key));
                self.note(blobs_of(entry).chain(results.into_keys()).chain(warm), device, env.now());
            }
            _ => {
                for blob in blobs_of(entry) {
                    self.0.remove(&(blob, device));
                }
            }
        }
    }
}

/// The large data of a task, if it has been read.
fn known_data(entry: &RecordEntry) -> Option<&TaskData> {
    match &entry.coordinated().data {
        KnownData::Large(data) => Some(data),
        KnownData::Small | KnownData::Unread => None,
    }
}

fn blobs_of(entry: &RecordEntry) -> impl Iterator<Item = u32> {
    known_data(entry).into_iter().flat_map(|data| data.blobs.keys().copied())
}

fn read_data(env: &LocalContext, spec: &TaskSpec, record: &FactRecord) -> Option<TaskData> {
    env.data_reader().read(spec, record.resolve().submitted.map_or(&[][..], |submitted| &submitted.payload), record)
}

/// Reads the data of a task that starts to wait here.
pub(super) fn learn_data(env: &LocalContext, entry: &mut RecordEntry) {
    if matches!(entry.coordinated().data, KnownData::Unread) {
        let data = read_data(env, entry.spec(), entry.record());
        entry.coordinated_mut().data = data.map_or(KnownData::Small, |data| KnownData::Large(Box::new(data)));

        entry.coordinated_mut().size = input_size(env, entry);
    }
}

/// The size of a task's input, if the task is a command of a job.
fn input_size(env: &LocalContext, entry: &RecordEntry) -> Option<InputSize> {
    let traits = traits_of(env, entry);
    if !traits.is_job_command {
        return None;
    }

    let submitted = entry.record().resolve().submitted?;
    let bytes = (env.data_reader().work)(entry.spec(), &submitted.payload);
    let call_bytes = traits.awaited.map_or(0, |place| place.calls).saturating_mul(BYTES_PER_CALL);
    Some(InputSize::of_bytes(bytes.saturating_add(call_bytes)))
}

/// The large data of any task. `entry` is its record here, if there is one.
pub(crate) fn data_of<'a>(
    env: &LocalContext,
    entry: Option<&'a RecordEntry>,
    spec: &TaskSpec,
    record: &FactRecord,
) -> Option<Cow<'a, TaskData>> {
    match entry.filter(|entry| !matches!(entry.coordinated().data, KnownData::Unread)) {
        Some(entry) => known_data(entry).map(Cow::Borrowed),
        None => read_data(env, spec, record).map(Cow::Owned),
    }
}

/// Whether a device has a blob of a task according to its record, or because it accepted the task.
pub(crate) fn is_stored_at(data: &TaskData, acceptor: Option<DeviceId>, record: &DeviceRecord, blob: u32) -> bool {
    let is_input = || data.blobs.contains_key(&blob) && !data.results.contains(&blob);
    record.capacity.blobs.contains(&blob) || (acceptor == Some(record.device) && is_input())
}

fn acceptor(entry: &RecordEntry) -> Option<DeviceId> {
    entry.record().resolve().submitted.map(|submitted| submitted.by)
}

impl DeviceChooser<'_> {
    fn has_blob(&self, entry: &RecordEntry, data: &TaskData, record: &DeviceRecord, blob: u32) -> bool {
        is_stored_at(data, acceptor(entry), record, blob)
            || self.coordinator.sightings.has(record.device, blob, self.env.now())
    }

    /// The data that each of these devices would fetch for a task.
    pub(super) fn fetches(&self, entry: &RecordEntry, offers: &[DeviceOffer<'_>]) -> FetchEstimates {
        let Some(data) = known_data(entry) else { return FetchEstimates::default() };
        let online = offers.iter().filter(|offer| offer.candidate.reachable);
        let records: Vec<_> = online.map(|offer| offer.candidate.record).collect();
        FetchEstimates::of_task(data, &records, |record: &DeviceRecord, blob| self.has_blob(entry, data, record, blob))
    }

    /// Keeps a task waiting for a device that has all its data but has not answered the request for credits, for
    /// [`ASK_AGAIN`] instead of the usual short time. On a slow link, avoiding a transfer saves most, but the answer also
    /// takes longest.
    pub(super) fn await_devices_with_data(
        &self,
        class: TaskClass,
        fetches: &FetchEstimates,
        offers: &mut [DeviceOffer<'_>],
    ) {
        let now = self.env.now();
        if fetches.is_empty() || self.coordinator.queue.held_since(class).is_some_and(|since| now >= since + ASK_AGAIN)
        {
            return;
        }

        for offer in offers.iter_mut().filter(|offer| offer.room == LeaseRoom::No) {
            let device = offer.candidate.record.device;
            if fetches.of(device).is_none() && self.coordinator.account(device).owes_answer(now) {
                offer.room = LeaseRoom::Asked;
            }
        }
    }

    /// A task from the same line of a batch whose data the device has. The order within a batch is free, and without
    /// this each device would come to fetch the data of all tasks.
    pub(super) fn task_with_data_at(&self, class: TaskClass, device: DeviceId) -> Option<TaskId> {
        let record = self.devices.get(device)?;
        let mut line = self.coordinator.queue.batch_line(class).take(LOOK_AHEAD);
        line.find(|task| self.store.get(*task).is_some_and(|entry| self.has_all_data(entry, record)))
    }

    /// Whether a task has large data, and a device has all of it, including a warm process.
    fn has_all_data(&self, entry: &RecordEntry, record: &DeviceRecord) -> bool {
        let Some(data) = known_data(entry) else { return false };
        data.blobs.keys().copied().chain(data.warm).all(|blob| self.has_blob(entry, data, record, blob))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sightings_expire_and_the_oldest_make_room() {
        let (mut sightings, device) = (BlobSightings::default(), DeviceId([1; 16]));
        let last = 3 * SIGHTINGS_MAX as u32;
        (0..=last).for_each(|n| sightings.note([last - n].into_iter(), device, MonoTime(n.into())));
        let now = MonoTime(last.into());
        assert!(sightings.0.len() <= SIGHTINGS_MAX && !sightings.has(device, last, now));
        assert!(sightings.has(device, 1, now) && !sightings.has(device, 1, now + BELIEVED));
    }
}
