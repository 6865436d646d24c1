//! Counters that are updated as things happen. Their memory is bounded.

use rc_node_base::clock::are_comparable;
use rc_scheduler::{Fact, FactRecord, LeaseEnd, Status};
use std::collections::BTreeMap;

/// Upper bounds of the histogram buckets, in seconds; one more bucket has no bound.
pub(super) const BOUNDS: [f64; 18] =
    [0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0, 60.0, 300.0, 1800.0];
/// Maximum number of task types with their own counters; the others are counted together.
const TYPES_MAX: usize = 64;
const OTHERS: &str = "(others)";

/// A histogram of durations.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct DurationBuckets {
    /// The count of each bucket; the last one has no upper bound.
    pub(super) counts: [u64; BOUNDS.len() + 1],
    pub(super) sum_us: u64,
}

impl DurationBuckets {
    /// Adds a duration in microseconds.
    pub fn add(&mut self, us: u64) {
        let seconds = us as f64 / 1e6;
        self.counts[BOUNDS.partition_point(|bound| *bound < seconds)] += 1;
        self.sum_us = self.sum_us.saturating_add(us);
    }

    /// The mean in seconds of what was added since `earlier`; `None` if nothing was.
    #[must_use]
    pub fn mean_since(&self, earlier: &Self) -> Option<f64> {
        let count = |buckets: &Self| buckets.counts.iter().sum::<u64>();
        let added = count(self).checked_sub(count(earlier)).filter(|added| *added > 0)?;
        Some(self.sum_us.saturating_sub(earlier.sum_us) as f64 / 1e6 / added as f64)
    }
}

/// Counters since the node started.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct MetricCounts {
    /// Tasks that this device accepted.
    pub accepted: u64,
    /// Ended tasks that this device accepted, by status.
    pub ended: BTreeMap<&'static str, u64>,
    /// Leases that this device granted.
    pub leases: u64,
    /// Attempts that started on this device.
    pub started: u64,
    /// Ended attempts of this device, by task type and outcome.
    pub attempts: BTreeMap<String, BTreeMap<&'static str, u64>>,
    /// For tasks that this device accepted: time from submission to the start of the attempt that counts.
    pub delay: DurationBuckets,
    /// For tasks that this device accepted: delay and execution together.
    pub response: DurationBuckets,
    /// Duration of attempts on this device.
    pub run: DurationBuckets,
    /// Tasks that finally failed, as decided by this device.
    pub tasks_alerted: u64,
    /// Records that contradict each other.
    pub records_alerted: u64,
    /// Devices that came online.
    pub peers_heard: u64,
    /// Devices that went offline.
    pub peers_lost: u64,
}

impl MetricCounts {
    /// Counts the end of a task that this device accepted.
    pub fn task_ended(&mut self, record: &FactRecord) {
        let state = record.resolve();
        *self.ended.entry(state.status().word()).or_default() += 1;
        if let (Some(submitted), Some(outcome)) = (state.submitted, state.outcome)
            && are_comparable(submitted.wall_ms, outcome.started_wall_ms)
        {
            let delay = outcome.started_wall_ms.saturating_sub(submitted.wall_ms).saturating_mul(1_000);
            self.delay.add(delay);
            self.response.add(delay.saturating_add(rc_node_model::stats::row::elapsed(outcome).0));
        }
    }

    /// Counts the end of an attempt on this device.
    pub fn attempt_over(&mut self, task_type: &str, close: &LeaseEnd) {
        let what = match close {
            LeaseEnd::Finished(outcome) if !outcome.waits_for_data() => {
                self.run.add(outcome.run.0);
                outcome.error.as_ref().map_or(Status::Completed.word(), |(class, _)| class.word())
            }
            _ => "released",
        };
        if let Some(own) = self.attempts.get_mut(task_type) {
            *own.entry(what).or_default() += 1;
            return;
        }
        let task_type = if self.attempts.len() < TYPES_MAX { task_type } else { OTHERS };
        *self.attempts.entry(task_type.to_owned()).or_default().entry(what).or_default() += 1;
    }

    /// Finds the end of a lease among a task's facts.
    pub fn close_of(record: &FactRecord, epoch: rc_scheduler::Epoch) -> Option<&rc_scheduler::ClosedFact> {
        record.facts().find_map(|fact| match fact {
            Fact::Closed(closed) if closed.epoch == epoch => Some(closed),
            _ => None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rc_scheduler::ReleaseReason;

    #[test]
    fn types_are_bounded_and_nothing_is_left_uncounted() {
        let mut counts = MetricCounts::default();
        for n in 0..1_000 {
            counts.attempt_over(&format!("t{}", n % 500), &LeaseEnd::Released(ReleaseReason::Superseded));
        }
        assert_eq!(counts.attempts.len(), TYPES_MAX + 1);
        assert_eq!(counts.attempts.values().flat_map(BTreeMap::values).sum::<u64>(), 1_000);
    }

    #[test]
    fn a_value_at_the_end_of_a_bucket_is_in_it() {
        let mut buckets = DurationBuckets::default();
        [500, 501, 1_000, 1_800_000_000, 1_800_000_001].into_iter().for_each(|us| buckets.add(us));
        assert_eq!((buckets.counts[0], buckets.counts[1]), (1, 2));
        assert_eq!((buckets.counts[17], buckets.counts[18]), (1, 1));
    }
}
