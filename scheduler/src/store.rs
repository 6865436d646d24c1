//! The records of this device, and the indexes over them. A record is in memory, or, once its task has ended, on disk
//! only; never both. Knows neither the disk nor other devices.

mod batches;
mod cold;
mod entry;
mod replicas;
mod seen;
mod status_byte;
mod table;

pub(crate) use batches::BatchIndex;
pub(crate) use cold::{ColdRecord, ColdTable, numbers};
pub use entry::LiveState;
pub(crate) use entry::{EndChange, RecordEntry};
pub(crate) use replicas::ReplicaStates;
pub(crate) use seen::SeenTimes;
pub(crate) use status_byte::{StatusByte, round, status};
pub(crate) use table::SortedTable;

use crate::effect::Tombstone;
use crate::id::{DeviceId, TaskId};
use crate::record::{self, Fact, FactRecord};
use crate::replication::DigestState;
use crate::retention::RetentionTarget;
use crate::task::TaskSpec;
use crate::time::MonoTime;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

/// The records and their indexes.
#[derive(Clone, Debug)]
pub(crate) struct RecordStore {
    entries: SortedTable<RecordEntry>,
    cold: ColdTable,
    /// Tasks whose end cannot be reported yet.
    open: BTreeSet<TaskId>,
    /// Open tasks that require internet access.
    needs_internet: BTreeSet<TaskId>,
    /// Open tasks that require installed software.
    needs_software: BTreeSet<TaskId>,
    keys: BTreeMap<String, TaskId>,
    /// At most this many entries of `keys` belong to tasks that are gone.
    keys_stale: usize,
    batches: BatchIndex,
    /// Tasks, open or ended, with what they retain; some may be gone.
    retainers: BTreeSet<(TaskId, RetentionTarget)>,
}

impl RecordStore {
    /// An empty store of the device `me`.
    pub(crate) fn new(me: DeviceId) -> Self {
        Self {
            entries: SortedTable::default(),
            cold: ColdTable::new(me),
            open: BTreeSet::new(),
            needs_internet: BTreeSet::new(),
            needs_software: BTreeSet::new(),
            keys: BTreeMap::new(),
            keys_stale: 0,
            batches: BatchIndex::default(),
            retainers: BTreeSet::new(),
        }
    }

    /// A task whose record is in memory.
    pub(crate) fn get(&self, task: TaskId) -> Option<&RecordEntry> {
        self.entries.get(&task)
    }

    /// The same, to change it. After a change of its facts, [`RecordStore::update_end`] updates the indexes.
    pub(crate) fn get_mut(&mut self, task: TaskId) -> Option<&mut RecordEntry> {
        self.entries.get_mut(&task)
    }

    /// All tasks whose records are in memory.
    pub(crate) const fn entries(&self) -> &SortedTable<RecordEntry> {
        &self.entries
    }

    /// The same, to change them, in no order: nothing may depend on which comes first.
    pub(crate) fn entries_mut(&mut self) -> impl Iterator<Item = (TaskId, &mut RecordEntry)> {
        self.entries.all_mut()
    }

    /// The records on disk only.
    pub(crate) const fn cold(&self) -> &ColdTable {
        &self.cold
    }

    /// Whether this device has a record of the task.
    pub(crate) fn keeps(&self, task: TaskId) -> bool {
        self.entries.contains_key(&task) || self.cold.has(task)
    }

    /// The tasks whose end cannot be reported yet.
    pub(crate) const fn open(&self) -> &BTreeSet<TaskId> {
        &self.open
    }

    /// Whether an open task requires internet access.
    pub(crate) fn needs_internet(&self) -> bool {
        !self.needs_internet.is_empty()
    }

    /// The open tasks that require installed software.
    pub(crate) const fn needs_software(&self) -> &BTreeSet<TaskId> {
        &self.needs_software
    }

    /// The tasks by batch.
    pub(crate) const fn batches(&self) -> &BatchIndex {
        &self.batches
    }

    /// The tasks that retain others (rule 30a), once for each target.
    pub(crate) const fn retainers(&self) -> &BTreeSet<(TaskId, RetentionTarget)> {
        &self.retainers
    }

    /// The task to which an idempotency key belongs.
    pub(crate) fn with_key(&self, key: &str) -> Option<TaskId> {
        self.keys.get(key).copied().filter(|task| self.keeps(*task))
    }

    /// The number of disks that have a task, as far as this device knows; 0 before it is on this one's.
    pub(crate) fn disks_of(&self, task: TaskId) -> usize {
        let Some(entry) = self.entries.get(&task) else {
            // A task that was purged meanwhile had been stored, and is stored nowhere now.
            return self.cold.record(task).map_or(1, |cold| 1 + self.cold.locations(cold).stored.len());
        };
        if !entry.is_stored() {
            return 0;
        }
        1 + entry.replicas().with_any(entry.submitted_slots()).count()
    }

    /// Whether another device has a task on its disk, as far as this one knows.
    pub(crate) fn is_stored_by(&self, task: TaskId, device: DeviceId) -> bool {
        match self.entries.get(&task) {
            Some(entry) => entry.is_stored_by(device),
            None => self.cold.get(task).is_some_and(|cold| self.cold.locations(cold).stored.contains(&device)),
        }
    }

    /// Creates the entry of a task that is new here.
    pub(crate) fn add(&mut self, task: TaskId, spec: Arc<TaskSpec>, now: MonoTime) {
        self.index(task, &spec);
        self.entries.add(task, || RecordEntry::new(spec, now));
    }

    fn index(&mut self, task: TaskId, spec: &TaskSpec) {
        if let Some(key) = spec.idempotency_key.as_ref().filter(|key| self.with_key(key).is_none()) {
            self.keys.insert(key.clone(), task);
        }
        self.batches.note(task, spec);
        self.retainers.extend(RetentionTarget::of(task, spec).map(|target| (task, target)));
    }

    /// Creates the entry of a task that this device accepts, and counts it among the open ones before its first fact is
    /// there. `only_here` tells whether no other device can have accepted it before.
    pub(crate) fn accept(&mut self, task: TaskId, spec: Arc<TaskSpec>, only_here: bool, now: MonoTime) {
        self.add(task, spec, now);
        if let Some(entry) = self.entries.get_mut(&task) {
            entry.set_accepted_here(only_here);
            *entry.is_listed_open_mut() = None;
        }
        self.open.insert(task);
    }

    /// Other devices may have acted on any of the tasks that this device accepted.
    pub(crate) fn forget_accepted_here(&mut self) {
        self.entries.all_mut().for_each(|(_, entry)| entry.set_accepted_here(false));
    }

    /// Adds a record from disk whose end cannot be reported yet, or for which there is no room in the table of the others.
    pub(crate) fn restore(&mut self, task: TaskId, spec: Arc<TaskSpec>, record: FactRecord, ended: u32, now: MonoTime) {
        self.index(task, &spec);
        self.entries.insert(task, RecordEntry::from_disk(spec, record, ended, now));
    }

    /// Updates the indexes after a change of a task's facts. `ran_s` is this device's running time in seconds.
    pub(crate) fn update_end(&mut self, task: TaskId, ran_s: u32) -> Option<EndChange> {
        let entry = self.entries.get_mut(&task)?;
        let change = entry.update_end(ran_s);
        let is_open = !entry.has_ended();
        if entry.is_listed_open_mut().replace(is_open) == Some(is_open) {
            return change;
        }
        if !is_open {
            self.open.remove(&task);
            self.needs_internet.remove(&task);
            self.needs_software.remove(&task);
        } else {
            if entry.spec().required_permissions.contains(crate::Capacity::SOFTWARE_PERMISSION) {
                self.needs_software.insert(task);
            }
            if entry.spec().requirements.requires_internet {
                self.needs_internet.insert(task);
            }
            self.open.insert(task);
        }
        change
    }

    /// Removes an ended record from memory. `hash` is the one in digests, and `stored` are the devices that have all of
    /// the record.
    pub(crate) fn evict(&mut self, task: TaskId, hash: u64, stored: Vec<DeviceId>) {
        if let Some(entry) = self.entries.get(&task)
            && self.cold.add(task, entry.record(), (hash, entry.ended()), stored)
        {
            self.entries.remove(&task);
        }
    }

    /// Adds an ended record that is on disk only; `false` if there is no room for it in the table.
    pub(crate) fn add_evicted(&mut self, task: TaskId, spec: &TaskSpec, record: &FactRecord, ended: u32) -> bool {
        let added = self.cold.add(task, record, (record.hash(), ended), Vec::new());
        if added {
            self.index(task, spec);
        }
        added
    }

    /// Takes a record that was read from disk back into memory; `false` if it is no record of an evicted task. `sharers`
    /// are the devices that compare it.
    pub(crate) fn reload(&mut self, task: TaskId, record: FactRecord, sharers: Vec<DeviceId>, now: MonoTime) -> bool {
        let spec = record.facts().find_map(|fact| match fact {
            Fact::Submitted(submitted) => record::verify(task, submitted),
            _ => None,
        });
        let Some(spec) = spec else { return false };
        let Some(cold) = self.cold.get(task).copied() else { return false };

        let mut entry = RecordEntry::from_disk(Arc::new(spec), record, cold.ended, now);
        for device in &self.cold.locations(&cold).stored {
            entry.compared(*device, true);
        }
        *entry.digested_mut() = DigestState::with(cold.hash, sharers);
        self.cold.remove(task);
        self.entries.insert(task, entry);
        true
    }

    /// Replaces the record of an ended task by a tombstone, or adds one for a task without a record; `false` if there is
    /// no room for it in the table.
    pub(crate) fn bury(&mut self, task: TaskId, tombstone: &Tombstone) -> bool {
        let buried = self.cold.bury(task, tombstone);
        if buried {
            self.batches.gone();
        }
        buried
    }

    /// Adds a tombstone from disk.
    pub(crate) fn restore_tombstone(&mut self, task: TaskId, tombstone: &Tombstone) {
        self.cold.bury(task, tombstone);
    }

    /// Drops a task: its record, wherever it is, or its tombstone. Returns whether there was one.
    pub(crate) fn drop(&mut self, task: TaskId) -> bool {
        self.open.remove(&task);
        self.needs_internet.remove(&task);
        self.needs_software.remove(&task);
        let is_known = self.entries.remove(&task) || self.cold.remove(task).is_some();
        if is_known {
            self.batches.gone();
            // Only the id of a keyed task contains no time.
            self.keys_stale += usize::from(task.wall_ms() == 0);
        }
        is_known
    }

    /// Removes dropped tasks from the indexes.
    pub(crate) fn sweep(&mut self) {
        let Self { entries, cold, keys, batches, .. } = self;
        let is_kept = |task| entries.contains_key(&task) || cold.has(task);
        // A large batch has a million keys, and its tasks are purged a few at a time.
        if self.keys_stale > keys.len() / 4 {
            self.keys_stale = 0;
            keys.retain(|_, task| is_kept(*task));
        }
        self.retainers.retain(|(task, _)| is_kept(*task));
        batches.sweep(is_kept);
    }

    /// Forgets a record that the disk cannot read back. Other devices have it.
    pub(crate) fn lose(&mut self, task: TaskId) {
        self.cold.remove(task);
    }

    /// Gives a tombstone the hash of another device's record, so that digests match.
    pub(crate) fn set_tombstone_hash(&mut self, task: TaskId, hash: u64) {
        self.cold.set_hash(task, hash);
    }

    /// Notes that a device has all of an evicted record.
    pub(crate) fn note_stored(&mut self, task: TaskId, device: DeviceId) {
        self.cold.note_stored(task, device);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_dropped_task_leaves_the_indexes() {
        // The id of a keyed task contains no time.
        let (mut store, task) = (RecordStore::new(DeviceId([1; 16])), TaskId([0; 16]));
        let spec = TaskSpec { idempotency_key: Some("key".into()), ..TaskSpec::idempotent() };
        store.accept(task, Arc::new(spec), false, MonoTime(1));
        assert_eq!((store.with_key("key"), store.open().len(), store.keeps(task)), (Some(task), 1, true));
        assert!(store.drop(task) && !store.drop(task));
        assert_eq!((store.with_key("key"), store.open().len(), store.keeps(task)), (None, 0, false));
        store.sweep();
        assert!(store.keys.is_empty());
    }
}
