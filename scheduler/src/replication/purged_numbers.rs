//! The purged tasks: for each acceptor, the numbers of the tasks it has purged (rule 30). Stored as intervals, because
//! the oldest tasks are purged first. The sets grow by union and lose only their lowest series, so any device may pass
//! them on.

use crate::id::DeviceId;
use crate::member::MEMBERS_MAX;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::cmp::Reverse;

/// Most intervals that an acceptor publishes. A purge that would create one more leaves a tombstone instead.
const PUBLISHED_MAX: usize = 256;
/// Most intervals kept per acceptor: intervals from several of its publications may interleave.
pub(crate) const INTERVALS_MAX: usize = 4 * PUBLISHED_MAX;
/// Most series kept per acceptor. Every start begins one, and each takes an interval at least.
const SERIES_MAX: usize = 64;

/// A set of numbers as disjoint intervals in ascending order, first to last inclusive.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct IntervalSet(BTreeMap<u64, u64>);

impl IntervalSet {
    /// Whether a number is in the set.
    pub(crate) fn has(&self, number: u64) -> bool {
        self.0.range(..=number).next_back().is_some_and(|(_, last)| number <= *last)
    }

    /// Adds an interval; returns whether any of its numbers was new.
    pub(crate) fn add(&mut self, mut first: u64, mut last: u64) -> bool {
        let within = self.0.range(..=first).next_back().is_some_and(|(_, end)| last <= *end);
        if first > last || within {
            return false;
        }

        // Merges adjacent intervals, from the right.
        while let Some((from, upto)) = self.0.range(..=last.saturating_add(1)).next_back().map(|(a, b)| (*a, *b))
            && upto.saturating_add(1) >= first
        {
            self.0.remove(&from);
            (first, last) = (first.min(from), last.max(upto));
        }
        self.0.insert(first, last);
        true
    }

    /// Whether an interval would join one that is there.
    fn touches(&self, (first, last): (u64, u64)) -> bool {
        self.has(first.saturating_sub(1)) || self.has(last.saturating_add(1))
    }

    /// Whether an interval can be added without exceeding the intervals to publish.
    fn has_room_for(&self, interval: (u64, u64)) -> bool {
        self.0.len() < PUBLISHED_MAX
            || self.touches(interval)
            // In the end, new series displace the others.
            || self.last().is_some_and(|last| last >> 32 < interval.0 >> 32)
    }

    /// Forgets all but the highest series.
    fn trim(&mut self) {
        if self.0.len() <= SERIES_MAX {
            return;
        }
        let mut series: Vec<_> = self.0.keys().rev().map(|first| first >> 32).collect();
        series.dedup();
        if let Some(lowest) = series.get(SERIES_MAX - 1) {
            self.0 = self.0.split_off(&(lowest << 32));
        }
    }

    /// The highest number.
    pub(crate) fn last(&self) -> Option<u64> {
        self.0.last_key_value().map(|(_, last)| *last)
    }

    /// The form for messages and disk.
    pub(crate) fn to_vec(&self) -> Vec<(u64, u64)> {
        self.0.iter().map(|(first, last)| (*first, *last)).collect()
    }
}

/// The purged numbers by acceptor.
#[derive(Clone, Debug, Default)]
pub(crate) struct PurgedNumbers(BTreeMap<DeviceId, IntervalSet>);

impl PurgedNumbers {
    /// Whether an acceptor has purged this number.
    pub(crate) fn covers(&self, by: DeviceId, number: u64) -> bool {
        self.0.get(&by).is_some_and(|row| row.has(number))
    }

    /// Purges numbers in any order, as many as there is room for; the others have to remain tombstones. Returns whether
    /// the set has changed.
    pub(crate) fn purge(&mut self, by: DeviceId, numbers: impl IntoIterator<Item = u64>) -> bool {
        let row = self.0.entry(by).or_default();
        let mut purged = IntervalSet::default();
        for number in numbers.into_iter().filter(|number| !row.has(*number)) {
            purged.add(number, number);
        }

        // Intervals that close gaps make room for the others, of which the longest leave the fewest tombstones.
        let mut intervals = purged.to_vec();
        intervals.sort_by_key(|(first, last)| (!row.touches((*first, *last)), Reverse(last - first)));

        let before = row.clone();
        for (first, last) in intervals {
            if row.has_room_for((first, last)) {
                row.add(first, last);
                row.trim();
            }
        }
        *row != before
    }

    /// Whether an acceptor may have purged a number without publishing it: its set is full, or has a higher number.
    pub(crate) fn skips(&self, by: DeviceId, number: u64) -> bool {
        let may_lack = |row: &IntervalSet| row.0.len() >= PUBLISHED_MAX || row.last() > Some(number);
        self.0.get(&by).is_some_and(|row| may_lack(row) && !row.has(number))
    }

    /// Merges intervals from a peer; returns whether any number was new. Intervals beyond the limit are ignored.
    pub(crate) fn learn(&mut self, by: DeviceId, intervals: &[(u64, u64)]) -> bool {
        if self.0.len() >= MEMBERS_MAX && !self.0.contains_key(&by) {
            return false;
        }
        let row = self.0.entry(by).or_default();
        let before = row.clone();
        for (first, last) in intervals.iter().rev() {
            if row.0.len() < INTERVALS_MAX {
                row.add(*first, *last);
            }
        }
        row.trim();
        *row != before
    }

    /// The numbers purged by one acceptor.
    pub(crate) fn row(&self, by: DeviceId) -> Vec<(u64, u64)> {
        self.0.get(&by).map(IntervalSet::to_vec).unwrap_or_default()
    }

    /// The highest number purged by one acceptor.
    pub(crate) fn last(&self, by: DeviceId) -> Option<u64> {
        self.0.get(&by).and_then(IntervalSet::last)
    }

    /// The purged numbers of all acceptors.
    pub(crate) fn all(&self) -> Vec<(DeviceId, Vec<(u64, u64)>)> {
        self.0.iter().filter(|(_, row)| !row.0.is_empty()).map(|(by, row)| (*by, row.to_vec())).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::collections::BTreeSet;

    #[test]
    fn intervals_are_a_set_of_numbers_whatever_the_order() {
        let mut state = 7u64;
        let mut next = |below: u64| {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            (state >> 33) % below
        };
        for _ in 0..200 {
            let mut intervals = IntervalSet::default();
            let mut set = BTreeSet::new();
            for _ in 0..next(30) {
                let first = next(60);
                let last = first + next(6);
                let news = (first..=last).any(|number| !set.contains(&number));
                assert_eq!(intervals.add(first, last), news, "{first}..={last} to {intervals:?}");
                set.extend(first..=last);
            }
            assert!((0..70).all(|number| intervals.has(number) == set.contains(&number)), "{intervals:?} and {set:?}");
            let list = intervals.to_vec();
            assert!(list.windows(2).all(|pair| pair[0].1 + 1 < pair[1].0), "they neither meet nor overlap: {list:?}");
        }
        let mut whole = IntervalSet::default();
        assert!(whole.add(0, u64::MAX) && !whole.add(u64::MAX, u64::MAX) && whole.has(u64::MAX));
        assert!(!whole.add(9, 3));
    }

    #[test]
    fn an_acceptor_publishes_only_so_many_intervals() {
        let (mut purged_numbers, by) = (PurgedNumbers::default(), DeviceId([1; 16]));
        for number in 0..PUBLISHED_MAX as u64 {
            assert!(purged_numbers.purge(by, [number * 2]));
        }
        assert!(!purged_numbers.purge(by, [10_000]));
        assert!(purged_numbers.purge(by, [1]), "one that closes a gap makes fewer");
        assert!(purged_numbers.purge(by, [10_000]));
        let many: Vec<_> = (0..10_000).map(|n| ((1 << 40) + n * 2, (1 << 40) + n * 2)).collect();
        purged_numbers.learn(by, &many);
        assert!(purged_numbers.row(by).len() <= INTERVALS_MAX);
    }

    #[test]
    fn numbers_that_are_purged_together_take_one_interval_whatever_their_order() {
        let (mut purged_numbers, by) = (PurgedNumbers::default(), DeviceId([1; 16]));
        assert!(purged_numbers.purge(by, (0..3_000).map(|n| n * 1_009 % 3_000)));
        assert_eq!(purged_numbers.row(by), [(0, 2_999)]);
        assert!(!purged_numbers.purge(by, [7]), "no news");
    }

    #[test]
    fn thousands_of_starts_leave_only_the_latest_series() {
        let (mut acceptor, mut peer, by) = (PurgedNumbers::default(), PurgedNumbers::default(), DeviceId([1; 16]));
        let all: Vec<_> = (1..3_000).map(|series| (series << 32, series << 32)).collect();
        for (number, _) in &all {
            assert!(acceptor.purge(by, [*number]) && peer.learn(by, &acceptor.row(by)));
        }
        assert_eq!(acceptor.row(by), all[all.len() - SERIES_MAX..]);
        assert_eq!(peer.row(by), acceptor.row(by));
        assert!(!peer.learn(by, &all[..INTERVALS_MAX]), "an earlier set forgets nothing, and that is no news");
        assert!(!acceptor.purge(by, [1 << 32 | 1]), "a task that ends so late leaves a tombstone");
    }
}
