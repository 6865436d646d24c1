//! Table of evicted records: they have ended and are complete on disk; in memory remains only what digests, lists and
//! purging need. Knows neither the disk nor when a record may be evicted.

use super::status_byte::StatusByte;
use crate::effect::Tombstone;
use crate::id::{DeviceId, TaskId};
use crate::record::{Fact, FactRecord};
use crate::task::Status;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::ops::RangeBounds;

/// The part of an evicted record that stays in memory: 24 bytes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct ColdRecord {
    /// The record's hash for digests.
    pub(crate) hash: u64,
    /// Its number if it has a single acceptor, else zero.
    pub(crate) number: u64,
    /// This device's running time in seconds when its end was known here.
    pub(crate) ended: u32,
    /// Index of its [`RecordLocations`].
    pub(crate) locations: u16,
    /// The round in which it ended, and its final status.
    pub(crate) status_byte: StatusByte,
    /// Only a tombstone is left, on disk as well.
    pub(crate) is_tombstone: bool,
}

/// The acceptors of a record, and the other devices that had stored all of it when it was evicted. Many records share
/// the same locations.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub(crate) struct RecordLocations {
    /// In order of id.
    pub(crate) acceptors: Vec<DeviceId>,
    /// In order of id.
    pub(crate) stored: Vec<DeviceId>,
}

/// Number of locations up to which the storing devices are distinguished; beyond it, only the acceptors.
const LOCATIONS_MAX: usize = 4_096;

/// The evicted records.
#[derive(Clone, Debug, Default)]
pub(crate) struct ColdTable {
    me: DeviceId,
    tasks: BTreeMap<TaskId, ColdRecord>,
    all_locations: Vec<RecordLocations>,
    index_by_locations: BTreeMap<RecordLocations, u16>,
    /// The numbers of tasks with several acceptors.
    shared: BTreeMap<TaskId, Vec<(DeviceId, u64)>>,
    tombstones: usize,
    own: usize,
}

impl ColdTable {
    /// The index of these locations; `None` if there are too many.
    fn locations_index(&mut self, mut locations: RecordLocations) -> Option<u16> {
        locations.acceptors.sort_unstable();
        locations.acceptors.dedup();
        locations.stored.sort_unstable();
        if let Some(number) = self.index_by_locations.get(&locations) {
            return Some(*number);
        }
        if self.all_locations.len() >= LOCATIONS_MAX && !locations.stored.is_empty() {
            locations.stored.clear();
            return self.locations_index(locations);
        }
        let number = u16::try_from(self.all_locations.len()).ok()?;
        self.all_locations.push(locations.clone());
        self.index_by_locations.insert(locations, number);
        Some(number)
    }

    /// The locations of a record.
    pub(crate) fn locations(&self, cold: &ColdRecord) -> &RecordLocations {
        &self.all_locations[usize::from(cold.locations)]
    }

    /// The devices that accepted a task.
    pub(crate) fn acceptors(&self, cold: &ColdRecord) -> impl Iterator<Item = DeviceId> {
        self.locations(cold).acceptors.iter().copied()
    }

    /// An empty table of the device `me`.
    pub(crate) fn new(me: DeviceId) -> Self {
        Self { me, ..Self::default() }
    }

    /// Adds a record that was accepted under these numbers.
    fn insert(&mut self, task: TaskId, cold: ColdRecord, numbers: &[(DeviceId, u64)]) {
        self.remove(task);
        self.tombstones += usize::from(cold.is_tombstone);
        self.own += usize::from(self.is_own(&cold));
        if numbers.len() > 1 {
            self.shared.insert(task, numbers.to_vec());
        }
        self.tasks.insert(task, cold);
    }

    /// Removes a record.
    pub(super) fn remove(&mut self, task: TaskId) -> Option<ColdRecord> {
        let cold = self.tasks.remove(&task)?;
        self.tombstones -= usize::from(cold.is_tombstone);
        self.own -= usize::from(self.is_own(&cold));
        if !self.shared.is_empty() {
            self.shared.remove(&task);
        }
        Some(cold)
    }

    /// Adds the record of an ended task; `false` if there are too many different acceptors. `hash` is the one in digests,
    /// `ended` this device's running time in seconds when the end was known here, and `stored` are the devices that have
    /// all of it.
    pub(super) fn add(
        &mut self,
        task: TaskId,
        record: &FactRecord,
        (hash, ended): (u64, u32),
        stored: Vec<DeviceId>,
    ) -> bool {
        let state = record.resolve();
        let numbers = numbers(record);
        let acceptors = numbers.iter().map(|(by, _)| *by).collect();
        let Some(locations) = self.locations_index(RecordLocations { acceptors, stored }) else { return false };
        let status_byte = StatusByte::new(state.round, state.status());
        let number = single(&numbers);
        self.insert(task, ColdRecord { hash, number, ended, locations, status_byte, is_tombstone: false }, &numbers);
        true
    }

    /// Adds a tombstone, in place of the task's record if there is one; `false` if there are too many different
    /// acceptors.
    pub(super) fn bury(&mut self, task: TaskId, tombstone: &Tombstone) -> bool {
        let acceptors = tombstone.numbers.iter().map(|(by, _)| *by).collect();
        let Some(locations) = self.locations_index(RecordLocations { acceptors, stored: Vec::new() }) else {
            return false;
        };
        let was = self.tasks.get(&task).map(|was| was.status_byte);
        let cold = ColdRecord {
            hash: tombstone.hash,
            number: single(&tombstone.numbers),
            ended: tombstone.ended_s,
            locations,
            status_byte: was.unwrap_or_else(|| StatusByte::new(0, Status::Completed)),
            is_tombstone: true,
        };
        self.insert(task, cold, &tombstone.numbers);
        true
    }

    fn is_own(&self, cold: &ColdRecord) -> bool {
        !cold.is_tombstone && self.locations(cold).acceptors.contains(&self.me)
    }

    /// The acceptors of a record with the numbers they gave it.
    pub(crate) fn numbers(&self, task: TaskId, cold: &ColdRecord) -> Vec<(DeviceId, u64)> {
        match &self.locations(cold).acceptors[..] {
            [by] => Vec::from([(*by, cold.number)]),
            _ => self.shared.get(&task).cloned().unwrap_or_default(),
        }
    }

    /// Gives a tombstone the hash of another device's record, so that digests match.
    pub(super) fn set_hash(&mut self, task: TaskId, hash: u64) {
        if let Some(cold) = self.tasks.get_mut(&task) {
            cold.hash = hash;
        }
    }

    /// Notes that a device has all of a record.
    pub(super) fn note_stored(&mut self, task: TaskId, device: DeviceId) {
        let Some(cold) = self.tasks.get(&task).copied() else { return };
        let mut locations = self.locations(&cold).clone();
        if locations.stored.contains(&device) {
            return;
        }
        locations.stored.push(device);
        if let (Some(number), Some(cold)) = (self.locations_index(locations), self.tasks.get_mut(&task)) {
            cold.locations = number;
        }
    }

    /// The entry of a record or tombstone.
    pub(crate) fn get(&self, task: TaskId) -> Option<&ColdRecord> {
        self.tasks.get(&task)
    }

    /// The entry of a record that can be read.
    pub(crate) fn record(&self, task: TaskId) -> Option<&ColdRecord> {
        self.get(task).filter(|cold| !cold.is_tombstone)
    }

    /// Whether the record is here and can be read.
    pub(crate) fn has(&self, task: TaskId) -> bool {
        self.record(task).is_some()
    }

    /// All entries in a range of ids.
    pub(crate) fn range(
        &self,
        range: impl RangeBounds<TaskId>,
    ) -> impl DoubleEndedIterator<Item = (TaskId, &ColdRecord)> {
        self.tasks.range(range).map(|(task, cold)| (*task, cold))
    }

    /// All entries.
    pub(crate) fn iter(&self) -> impl DoubleEndedIterator<Item = (TaskId, &ColdRecord)> {
        self.tasks.iter().map(|(task, cold)| (*task, cold))
    }

    /// The number of readable records.
    pub(crate) fn len(&self) -> usize {
        self.tasks.len() - self.tombstones
    }

    /// The number of readable records that this device accepted.
    pub(crate) const fn own(&self) -> usize {
        self.own
    }

    /// The number of tombstones.
    pub(crate) const fn tombstones(&self) -> usize {
        self.tombstones
    }

    /// Whether there are no entries.
    pub(crate) fn is_empty(&self) -> bool {
        self.tasks.is_empty()
    }
}

/// The numbers under which a task was accepted, with its acceptors.
pub(crate) fn numbers(record: &FactRecord) -> Vec<(DeviceId, u64)> {
    let number = |fact: &Fact| match fact {
        Fact::Submitted(submitted) => Some((submitted.by, submitted.number)),
        _ => None,
    };
    let mut numbers: Vec<_> = record.facts().filter_map(number).collect();
    numbers.sort_unstable();
    numbers
}

/// The number of a task with a single acceptor, else zero.
fn single(numbers: &[(DeviceId, u64)]) -> u64 {
    match numbers {
        [(_, number)] => *number,
        _ => 0,
    }
}

impl ColdRecord {
    /// The final status.
    pub(crate) fn status(&self) -> Status {
        self.status_byte.status()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_evicted_record_costs_little() {
        assert_eq!(size_of::<ColdRecord>(), 24);
    }

    #[test]
    fn too_many_locations_drop_the_replicas_but_not_the_acceptors() {
        let mut table = ColdTable::default();
        let device = |n: u64| DeviceId(core::array::from_fn(|i| n.to_le_bytes()[i % 8]));
        let locations = |n| RecordLocations { acceptors: [device(1)].into(), stored: [device(n)].into() };
        let first = table.locations_index(locations(2)).unwrap();
        for n in 3..6_000 {
            assert!(table.locations_index(locations(n)).is_some());
        }
        assert_eq!(table.locations_index(locations(2)), Some(first));
        let late = table.locations_index(locations(9_999)).unwrap();
        assert_eq!(
            table.all_locations[usize::from(late)],
            RecordLocations { acceptors: [device(1)].into(), stored: Vec::new() }
        );
    }
}
