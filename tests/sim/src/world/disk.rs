//! Simulates a disk: what is durable, what is still being written, and what a crash leaves of that.

use crate::rng::SimRng;
use rc_membership::StatementSet;
use rc_scheduler::{ClusterMember, DeviceId, DiskEntry, DurableState, Fact, FactKey, Incarnation, TaskId, Tombstone};
use std::collections::{BTreeMap, VecDeque};

/// One device's disk.
#[derive(Clone, Debug, Default)]
pub struct SimDisk {
    /// Durable records by task.
    pub records: BTreeMap<TaskId, BTreeMap<FactKey, Fact>>,
    /// Running time of the device, in seconds, at which it learned of a task's end.
    ended: BTreeMap<TaskId, u32>,
    /// Tombstones of purged tasks.
    pub tombstones: BTreeMap<TaskId, Tombstone>,
    purged_numbers: BTreeMap<DeviceId, Vec<(u64, u64)>>,
    clock: Option<(u64, u32)>,
    members: BTreeMap<DeviceId, ClusterMember>,
    boots: u32,
    pending: VecDeque<(u64, Vec<DiskEntry>)>,
    /// Number of `pending` writes that the running flush covers.
    in_flight: usize,
    /// Maximum duration of a flush; zero means the usual few milliseconds.
    pub slow: u64,
    /// The disk is full and refuses writes.
    pub full: bool,
    /// The disk is lost for good.
    pub destroyed: bool,
    /// In a certified cluster, what was signed about its devices.
    pub statements: Option<StatementSet>,
    /// Number of completed flushes.
    pub flushes: u64,
    image: Option<Box<Self>>,
}

impl SimDisk {
    /// A disk that contains `members`.
    #[must_use]
    pub fn new(members: &[ClusterMember]) -> Self {
        Self { members: members.iter().map(|m| (m.device, *m)).collect(), ..Self::default() }
    }

    /// Whether writes are waiting or refused.
    pub fn is_busy(&self) -> bool {
        self.full || !self.pending.is_empty()
    }

    /// Refuses writes from now on, and the running flush. Half of its first write had still fitted.
    pub fn fill_up(&mut self) {
        (self.full, self.in_flight) = (true, 0);
        let refused = self.pending.front().map(|(_, entries)| entries[..entries.len().div_ceil(2)].to_vec());
        refused.into_iter().flatten().for_each(|entry| self.apply(entry));
    }

    /// Accepts the entries of a `Persist` effect. A full disk still drops tasks at once, unless they were purged.
    pub fn write(&mut self, upto: u64, entries: Vec<DiskEntry>) {
        if self.full && !entries.iter().any(|entry| matches!(entry, DiskEntry::PurgedNumbers(..))) {
            let drops = entries.iter().filter(|entry| matches!(entry, DiskEntry::Drop(_)));
            drops.cloned().for_each(|entry| self.apply(entry));
        }
        self.pending.push_back((upto, entries));
    }

    /// Starts a flush of all waiting writes; returns false if there are none or a flush is running.
    pub fn begin(&mut self) -> bool {
        if self.in_flight > 0 || self.pending.is_empty() || self.full {
            return false;
        }
        self.in_flight = self.pending.len();
        true
    }

    /// Ends the flush; returns the sequence number to report.
    pub fn finish(&mut self) -> Option<u64> {
        let mut last = None;
        self.flushes += 1;
        for _ in 0..std::mem::take(&mut self.in_flight) {
            if let Some((upto, entries)) = self.pending.pop_front() {
                entries.into_iter().for_each(|entry| self.apply(entry));
                last = Some(upto);
            }
        }
        last
    }

    /// Applies a crash: of the writes in progress, a random prefix is durable, possibly cut between two entries of one
    /// write.
    pub fn crash(&mut self, rng: &mut SimRng) {
        self.in_flight = 0;
        let entries: Vec<DiskEntry> = self.pending.drain(..).flat_map(|(_, entries)| entries).collect();
        let kept = if rng.chance(500_000) || self.full { 0 } else { rng.index(entries.len() + 1) };
        entries.into_iter().take(kept).for_each(|entry| self.apply(entry));
    }

    /// Saves the durable state.
    pub fn snapshot(&mut self) {
        self.image = Some(Box::new(Self { image: None, ..self.clone() }));
    }

    /// Restores the saved state, which is kept for another time.
    pub fn roll_back(&mut self, boots_too: bool) {
        if let Some(image) = self.image.clone() {
            (self.records, self.ended, self.tombstones) = (image.records, image.ended, image.tombstones);
            (self.purged_numbers, self.clock, self.members) = (image.purged_numbers, image.clock, image.members);
            if boots_too {
                self.boots = image.boots;
            }
        }
    }

    /// Adds a fact that this device's scheduler did not write.
    pub fn add_fact(&mut self, task: TaskId, fact: Fact) {
        self.apply(DiskEntry::Fact(task, fact));
    }

    /// The state found at a start. The increased number of boots is durable before the device does anything.
    pub fn boot(&mut self) -> DurableState {
        self.boots += 1;
        let mut facts = Vec::new();
        for (task, record) in &self.records {
            facts.extend(record.values().map(|fact| (*task, fact.clone())));
        }
        DurableState {
            incarnation: Incarnation { boots: self.boots, wakes: 0 },
            devices: Vec::new(),
            members: self.members.values().copied().collect(),
            belongs: None,
            facts,
            ended: self.ended.iter().map(|(task, ended)| (*task, *ended)).collect(),
            tombstones: self.tombstones.iter().map(|(task, tombstone)| (*task, tombstone.clone())).collect(),
            purged_numbers: self.purged_numbers.iter().map(|(by, row)| (*by, row.clone())).collect(),
            ran_s: self.clock.map_or(0, |(ran, _)| ran),
            series: self.clock.map(|(_, series)| series),
        }
    }

    /// The task's facts.
    pub fn facts(&self, task: TaskId) -> impl Iterator<Item = &Fact> {
        self.records.get(&task).into_iter().flat_map(BTreeMap::values)
    }

    /// Whether the fact is durable.
    #[must_use]
    pub fn has(&self, task: TaskId, key: &FactKey) -> bool {
        self.records.get(&task).is_some_and(|record| record.contains_key(key))
    }

    fn apply(&mut self, entry: DiskEntry) {
        match entry {
            DiskEntry::Ended(task, fact, ended) => {
                self.ended.insert(task, ended);
                self.apply(DiskEntry::Fact(task, fact));
            }
            DiskEntry::Purge(task, tombstone) => {
                self.records.remove(&task);
                self.ended.remove(&task);
                self.tombstones.insert(task, tombstone);
            }
            DiskEntry::PurgedNumbers(by, row) => {
                self.purged_numbers.insert(by, row);
            }
            DiskEntry::Clock { ran_s, series } => self.clock = Some((ran_s, series)),
            DiskEntry::Fact(task, fact) => {
                self.records.entry(task).or_default().insert(fact.key(), fact);
            }
            DiskEntry::Forget(task, key) => {
                if let Some(record) = self.records.get_mut(&task) {
                    record.remove(&key);
                }
            }
            DiskEntry::Drop(task) => {
                self.records.remove(&task);
                self.ended.remove(&task);
                self.tombstones.remove(&task);
            }
            DiskEntry::Member(member) => {
                self.members.insert(member.device, member);
            }
        }
    }
}
