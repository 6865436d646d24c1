//! The tasks that this device has accepted. Each gets a number, by which all devices learn later that it was purged
//! (rule 30), so no number may be given twice, even by a device whose disk was lost or restored from a backup. No device
//! can tell that it was restored, so every start begins a new series at a random distance above the known numbers.

use crate::id::{BatchId, TaskId};
use crate::rng::SeededRng;

/// A new series begins at most this many above the last one. With 31 random bits below it, two starts from one backup
/// begin at the same number once in 2^41 times, and the series last for four million starts.
const SERIES_LEAP_MAX: u64 = 1 << 10;

/// The numbers given so far, and the newest tasks.
#[derive(Clone, Debug)]
pub(crate) struct AcceptanceLog {
    rng: SeededRng,
    /// Draws where a series begins.
    leaps: SeededRng,
    /// The highest number known to be given.
    last: u64,
    /// Whether `last` was given since this start, so that the numbers after it are free.
    is_in_series: bool,
    /// The newest task, if it is still known, with its number.
    newest: Option<(u64, TaskId)>,
    /// The newest batch, with the number of its last task.
    newest_batch: Option<(u64, BatchId)>,
}

impl AcceptanceLog {
    /// The numbers will be above the series that the disk knows, or above a random one.
    pub(crate) fn new(seed: [u8; 32], series: Option<u32>) -> Self {
        let mut rng = SeededRng::new(seed);
        let series = series.unwrap_or_else(|| rng.next() as u32 >> 1);
        let leaps = SeededRng::new(*blake3::hash(&seed).as_bytes());
        Self { rng, leaps, last: u64::from(series) << 32, is_in_series: false, newest: None, newest_batch: None }
    }

    /// The upper half of the highest number.
    pub(crate) const fn series(&self) -> u32 {
        (self.last >> 32) as u32
    }

    /// Notes that a number was given before this start.
    pub(crate) const fn note_number(&mut self, number: u64) {
        if number > self.last {
            (self.last, self.is_in_series) = (number, false);
        }
    }

    /// Notes a task that was accepted before this start.
    pub(super) fn note_task(&mut self, number: u64, task: TaskId) {
        self.note_number(number);
        if self.newest.is_none_or(|(newest, _)| number >= newest) {
            self.newest = Some((number, task));
        }
    }

    /// Notes a batch that was accepted before this start.
    pub(super) fn note_batch(&mut self, number: u64, batch: BatchId) {
        self.newest_batch = self.newest_batch.max(is_whole(&batch).then_some((number, batch)));
    }

    /// A random number that makes the id of a task unique.
    pub(super) fn nonce(&mut self) -> u64 {
        self.rng.next()
    }

    /// The number of a task that is accepted now.
    pub(super) fn next(&mut self, task: TaskId, batch: Option<BatchId>) -> u64 {
        if !core::mem::replace(&mut self.is_in_series, true) {
            let series = u64::from(self.series()) + 1 + self.leaps.next() % SERIES_LEAP_MAX;
            self.last = series << 32 | self.leaps.next() >> 33;
        }
        self.last += 1;
        self.newest = Some((self.last, task));
        self.newest_batch = batch.filter(is_whole).map(|batch| (self.last, batch)).or(self.newest_batch);
        self.last
    }

    /// Whether an interval runs from the numbers of this start into those that are yet to be given.
    pub(crate) const fn is_ahead(&self, (first, last): (u64, u64)) -> bool {
        self.is_in_series && first <= self.last && self.last < last
    }

    /// Forgets a task that was dropped.
    pub(crate) fn forget(&mut self, task: TaskId) {
        self.newest = self.newest.filter(|(_, newest)| *newest != task);
    }

    /// The newest task, if it is still known.
    pub(crate) const fn newest(&self) -> Option<TaskId> {
        match self.newest {
            Some((_, task)) => Some(task),
            None => None,
        }
    }

    /// The newest batch.
    pub(crate) fn newest_batch(&self) -> Option<BatchId> {
        self.newest_batch.map(|(_, batch)| batch)
    }
}

/// The parts of a large batch are submitted long after it, and by any device.
fn is_whole(batch: &BatchId) -> bool {
    batch.whole() == *batch
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_go_on_above_all_that_are_known() {
        let (mut accepted, task) = (AcceptanceLog::new([7; 32], Some(3)), |n| TaskId([n; 16]));
        accepted.note_task(3 << 32 | 5, task(1));
        accepted.note_task(3 << 32 | 2, task(2));
        accepted.note_number(9 << 32 | 8);
        assert_eq!(accepted.newest(), Some(task(1)));
        let first = accepted.next(task(3), None);
        assert!(first >> 32 > 9);
        assert_eq!(accepted.next(task(3), None), first + 1);
        assert!(!accepted.is_ahead((first, first + 1)) && accepted.is_ahead((first, first + 2)));
        accepted.note_number(5_000 << 32);
        assert!(accepted.next(task(3), None) >> 32 > 5_000, "a peer knew of later starts");
        accepted.forget(task(1));
        assert_eq!(accepted.newest(), Some(task(3)));
        accepted.forget(task(3));
        assert_eq!(accepted.newest(), None);
    }

    #[test]
    fn starts_from_one_backup_give_numbers_that_are_far_apart() {
        let first = |seed| AcceptanceLog::new([seed; 32], Some(3)).next(TaskId::default(), None);
        let mut numbers: alloc::vec::Vec<_> = (0..100).map(first).collect();
        numbers.sort_unstable();
        assert!(numbers.windows(2).all(|pair| pair[1] - pair[0] > 1_000_000), "{numbers:?}");
    }
}
