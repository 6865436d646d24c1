//! Tracks writes to disk: what is staged, what is in flight, and what must wait for it (rule 15).

use crate::effect::{DiskEntry, Effect};
use crate::id::TaskId;
use crate::time::{MonoTime, TimeSpan};
use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::mem::take;

/// A fact in flight to the disk: its slot and the hash of its key, because the slot may have been reused since.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct InFlightFact {
    /// The task.
    pub(crate) task: TaskId,
    /// The slot in its record.
    pub(crate) slot: u8,
    /// The key's hash.
    pub(crate) key: u64,
}

/// Numbered writes, in order.
#[derive(Clone, Debug)]
pub(crate) struct WriteTracker {
    /// The disk accepts new entries.
    healthy: bool,
    staged: Vec<DiskEntry>,
    staged_facts: Vec<InFlightFact>,
    written: u64,
    persisted: u64,
    in_flight: VecDeque<(u64, MonoTime, Vec<InFlightFact>)>,
}

impl Default for WriteTracker {
    fn default() -> Self {
        Self {
            healthy: true,
            staged: Vec::new(),
            staged_facts: Vec::new(),
            written: 0,
            persisted: 0,
            in_flight: VecDeque::new(),
        }
    }
}

impl WriteTracker {
    /// Whether the disk accepts new entries.
    pub(crate) const fn is_healthy(&self) -> bool {
        self.healthy
    }

    /// Notes whether the disk accepts new entries; returns whether that has changed.
    pub(crate) const fn set_healthy(&mut self, healthy: bool) -> bool {
        core::mem::replace(&mut self.healthy, healthy) != healthy
    }

    /// Adds an entry to the next write.
    pub(crate) fn stage(&mut self, entry: DiskEntry) {
        self.staged.push(entry);
    }

    /// Adds a fact to the next write.
    pub(crate) fn stage_fact(&mut self, placed: InFlightFact, entry: DiskEntry) {
        self.staged_facts.push(placed);
        self.staged.push(entry);
    }

    /// The number of the write after which everything known now is on disk.
    pub(crate) fn horizon(&self) -> u64 {
        self.written + u64::from(!self.staged.is_empty())
    }

    /// Whether everything up to a horizon is on disk.
    pub(crate) fn is_safe(&self, horizon: u64) -> bool {
        horizon <= self.persisted
    }

    /// Whether the disk accepts entries and answers in time: a disk that hangs must not make a zombie of this device.
    pub(crate) fn is_usable(&self, now: MonoTime, patience: TimeSpan) -> bool {
        self.healthy && self.in_flight.front().is_none_or(|(_, since, _)| now.since(*since) < patience)
    }

    /// The next write, if anything is staged.
    pub(crate) fn flush(&mut self, now: MonoTime) -> Option<Effect> {
        if self.staged.is_empty() {
            return None;
        }
        self.written += 1;
        self.in_flight.push_back((self.written, now, take(&mut self.staged_facts)));
        Some(Effect::Persist { upto: self.written, entries: take(&mut self.staged) })
    }

    /// Forgets the writes of a task whose record was dropped.
    pub(crate) fn forget(&mut self, task: TaskId) {
        self.staged_facts.retain(|placed| placed.task != task);
        for (_, _, facts) in &mut self.in_flight {
            facts.retain(|placed| placed.task != task);
        }
    }

    /// Notes that writes up to this number are on disk; returns the facts in them.
    pub(crate) fn persisted(&mut self, upto: u64) -> Vec<InFlightFact> {
        self.persisted = self.persisted.max(upto.min(self.written));
        let mut safe = Vec::new();
        while self.in_flight.front().is_some_and(|(number, ..)| *number <= self.persisted) {
            if let Some((_, _, facts)) = self.in_flight.pop_front() {
                safe.extend(facts);
            }
        }
        safe
    }
}
