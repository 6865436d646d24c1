//! The notes about a task's checkpoints, and how those of two devices merge. No files and no network.

use rc_scheduler::{BlobHash, BlobRef};
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;

/// Checkpoints of a task that a device keeps.
const GENERATIONS: usize = 2;
/// Longest text of a note, in characters.
const TEXT_CHARS_MAX: usize = 500;

/// Describes one checkpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct CheckpointNote {
    /// Counts from 1, across attempts.
    pub number: u64,
    /// The epoch of the attempt that made it.
    pub epoch: u64,
    /// The run time that the state embodies, across attempts.
    pub run_ms: u64,
    /// When it was made, in milliseconds since 1970.
    pub made_ms: u64,
    /// The blob of the directory.
    pub root: BlobRef,
    /// The length of all its files.
    pub bytes: u64,
    /// Attempts that started from it and failed before their first checkpoint.
    pub failures: u32,
}

impl CheckpointNote {
    /// More run time is better. Unlike numbers and dates, it compares the two sides of a split.
    pub(crate) const fn rank(&self) -> (u64, u64, u64) {
        (self.run_ms, self.epoch, self.number)
    }
}

/// Describes how the latest attempt fares with its checkpoints.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[non_exhaustive]
pub struct AttemptNote {
    /// Its epoch.
    pub epoch: u64,
    /// Grows with each change.
    pub(crate) sequence: u64,
    /// The checkpoint that it started from.
    pub resumed_from: Option<u64>,
    /// Why that is not the newest one.
    pub fallback: Option<String>,
    /// Why it makes no checkpoints now, or why they get no copies.
    pub problem: Option<String>,
}

/// All that a device knows about the checkpoints of a task.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct TaskNotes {
    /// The best first.
    pub(crate) checkpoints: Vec<CheckpointNote>,
    pub(crate) attempt: Option<AttemptNote>,
}

impl TaskNotes {
    #[cfg(any(unix, test))]
    pub(crate) fn of(checkpoint: Option<CheckpointNote>, attempt: Option<AttemptNote>) -> Self {
        Self { checkpoints: Vec::from_iter(checkpoint), attempt }
    }

    pub(crate) fn merge(&mut self, other: Self) {
        self.checkpoints.extend(other.checkpoints);
        self.checkpoints.sort_by_key(|note| Reverse((note.rank(), note.failures)));
        self.checkpoints.dedup_by_key(|note| note.rank());
        self.attempt = self.attempt.take().max(other.attempt);
        for text in self.attempt.iter_mut().flat_map(|note| [&mut note.fallback, &mut note.problem]).flatten() {
            *text = text.chars().filter(|letter| !letter.is_control()).take(TEXT_CHARS_MAX).collect();
        }
    }

    /// Keeps the best checkpoints, and the best one that is on this disk: an announced one may never arrive.
    pub(crate) fn prune(&mut self, is_whole: impl Fn(&BlobHash) -> bool) {
        let best_here = self.checkpoints.iter().position(|note| is_whole(&note.root.hash));
        let spare = best_here.filter(|at| *at >= GENERATIONS).map(|at| self.checkpoints[at]);
        self.checkpoints.truncate(GENERATIONS);
        self.checkpoints.extend(spare);
    }

    pub(crate) fn roots(&self) -> impl Iterator<Item = BlobHash> + '_ {
        self.checkpoints.iter().map(|note| note.root.hash)
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    pub(crate) const fn note(number: u8, run_ms: u64) -> CheckpointNote {
        let root = BlobRef { hash: BlobHash([number; 32]), bytes: 1 };
        CheckpointNote { number: number as u64, epoch: 1, run_ms, made_ms: 0, root, bytes: 1, failures: 0 }
    }

    fn merged(notes: &[CheckpointNote]) -> TaskNotes {
        let mut all = TaskNotes::default();
        notes.iter().for_each(|note| all.merge(TaskNotes::of(Some(*note), None)));
        all
    }

    #[test]
    fn the_most_run_time_comes_first_in_whatever_order_notes_arrive() {
        let failed = CheckpointNote { failures: 1, ..note(2, 90) };
        let mut notes = [note(7, 30), note(2, 90), failed, note(1, 10), note(7, 30)];
        for _ in 0..notes.len() {
            notes.rotate_left(1);
            assert_eq!(merged(&notes).checkpoints, [failed, note(7, 30), note(1, 10)]);
        }
    }

    #[test]
    fn announced_checkpoints_never_displace_the_last_whole_one() {
        let kept = |whole: &[u8]| {
            let mut notes = merged(&[note(1, 1), note(2, 2), note(3, 3), note(4, 4)]);
            notes.prune(|hash| whole.contains(&hash.0[0]));
            notes.checkpoints.iter().map(|note| note.number).collect::<Vec<_>>()
        };
        assert_eq!(kept(&[1, 2, 3, 4]), [4, 3]);
        assert_eq!(kept(&[1, 2]), [4, 3, 2]);
        assert_eq!(kept(&[]), [4, 3]);
    }
}
