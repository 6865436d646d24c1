//! The names of the first release that have changed since. A constant stands in for a variant: one without data works in
//! patterns, too, one with data only builds a value. Rust has no aliases for fields.
#![expect(non_upper_case_globals, reason = "the constants have the names of variants")]
#![expect(missing_docs, reason = "each note names the item that has the documentation")]

use crate::{
    Announce, Committed, DeviceId, Entry, Fact, FactKey, Input, Liveness, Members, Message, Record, Restore, TaskId,
    Term, Tombstone, Tombstones, View,
};
use alloc::vec::Vec;

#[deprecated(since = "0.2.0", note = "use `Tombstones`")]
pub type Buried = Tombstones;
#[deprecated(since = "0.2.0", note = "use `Announce`")]
pub type Kept = Announce;
#[deprecated(since = "0.2.0", note = "use `Committed`")]
pub type Stable = Committed;
#[deprecated(since = "0.2.0", note = "use `Tombstone`")]
pub type Tomb = Tombstone;

/// Ranges of task numbers.
type Ranges = Vec<(u64, u64)>;

impl Entry {
    #[deprecated(since = "0.2.0", note = "use `Entry::Purge`")]
    pub const Bury: fn(TaskId, Tombstone) -> Self = Self::Purge;
    #[deprecated(since = "0.2.0", note = "use `Entry::PurgedNumbers`")]
    pub const Graves: fn(DeviceId, Ranges) -> Self = Self::PurgedNumbers;
}

impl Fact {
    #[deprecated(since = "0.2.0", note = "use `Fact::Committed`")]
    pub const Stable: fn(Committed) -> Self = Self::Committed;
}

impl FactKey {
    #[deprecated(since = "0.2.0", note = "use `FactKey::Committed`")]
    pub const Stable: fn(u32, Term, DeviceId) -> Self = Self::Committed;
}

impl Input {
    #[deprecated(since = "0.2.0", note = "use `Input::Reclaim`")]
    pub const GiveUp: Self = Self::Reclaim;
}

impl Liveness {
    #[deprecated(since = "0.2.0", note = "use `Liveness::Online`")]
    pub const Up: Self = Self::Online;
    #[deprecated(since = "0.2.0", note = "use `Liveness::NotResponding`")]
    pub const Suspect: Self = Self::NotResponding;
    #[deprecated(since = "0.2.0", note = "use `Liveness::Offline`")]
    pub const Dead: Self = Self::Offline;
}

impl Message {
    #[deprecated(since = "0.2.0", note = "use `Message::Tombstones`")]
    pub const Buried: fn(Tombstones) -> Self = Self::Tombstones;
    #[deprecated(since = "0.2.0", note = "use `Message::PurgedNumbers`")]
    pub const Graves: fn(Vec<(DeviceId, Ranges)>) -> Self = Self::PurgedNumbers;
    #[deprecated(since = "0.2.0", note = "use `Message::Announce`")]
    pub const Kept: fn(Announce) -> Self = Self::Announce;
}

impl Members {
    #[deprecated(since = "0.2.0", note = "use `replica_hosts`")]
    pub fn keepers(&self) -> impl Iterator<Item = DeviceId> + '_ {
        self.replica_hosts()
    }
}

impl Record {
    #[deprecated(since = "0.2.0", note = "use `remove`")]
    pub fn take_back(&mut self, slot: usize) -> Option<FactKey> {
        self.remove(slot)
    }
}

impl Restore {
    #[deprecated(since = "0.2.0", note = "use `tombstone`")]
    pub fn tomb(&mut self, task: TaskId, tomb: &Tombstone) {
        self.tombstone(task, tomb);
    }
}

impl View<'_> {
    #[deprecated(since = "0.2.0", note = "use `tombstones`")]
    #[must_use]
    pub const fn buried_tasks(&self) -> usize {
        self.tombstones()
    }

    #[deprecated(since = "0.2.0", note = "use `replica_set`")]
    #[must_use]
    pub fn home(&self, task: TaskId) -> Vec<DeviceId> {
        self.replica_set(task)
    }

    #[deprecated(since = "0.2.0", note = "use `evicted_tasks`")]
    #[must_use]
    pub fn resting_tasks(&self) -> usize {
        self.evicted_tasks()
    }
}

#[cfg(test)]
#[expect(deprecated, reason = "the test uses the old names")]
mod tests {
    use crate::{DeviceId, Fact, Liveness, Stable};

    #[test]
    fn code_for_the_first_release_builds_values_and_matches_all_cases() {
        let word = |liveness| match liveness {
            Liveness::Unknown => "unknown",
            Liveness::Up => "up",
            Liveness::Suspect => "suspect",
            Liveness::Dead => "dead",
        };
        assert_eq!([Liveness::Online, Liveness::NotResponding, Liveness::Offline].map(word), ["up", "suspect", "dead"]);
        let stable = Stable { round: 0, term: 1, by: DeviceId([1; 16]), disks: 2 };
        assert_eq!(Fact::Stable(stable), Fact::Committed(stable));
    }
}
