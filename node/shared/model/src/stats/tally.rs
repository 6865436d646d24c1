//! Sums and histograms for all tasks, and for each device or type. Memory is bounded.

use super::histogram::SparseHistogram;
use super::row::EndedRow;
use rc_scheduler::Status;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Maximum number of devices or types with their own counts; the others are counted together.
const KEYS_MAX: usize = 256;
/// The key for the others.
pub(crate) const OTHERS: &str = "(others)";

/// The key for tasks that never had a device.
const NO_DEVICE: &str = "(none)";

/// How to group rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
#[cfg_attr(test, schemars(rename = "By"))]
pub enum GroupBy {
    /// The device whose attempt counts.
    #[default]
    Device,
    /// The task type.
    Type,
}

/// The counts of a group of tasks.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct TaskTally {
    /// Completed tasks.
    pub completed: u64,
    /// Failed tasks.
    pub failed: u64,
    /// Timed-out tasks.
    pub timeout: u64,
    /// Cancelled tasks.
    pub cancelled: u64,
    /// Time from submission to the start of the attempt that counts, in microseconds.
    pub delay: SparseHistogram,
    /// Duration of that attempt, in microseconds.
    pub run: SparseHistogram,
    /// Delay and run together, in microseconds.
    pub response: SparseHistogram,
    /// The sums of delay, run and response, in microseconds.
    pub sums: [u64; 3],
    /// How long devices were busy with these tasks in the period, summed over all attempts, in milliseconds.
    pub busy_ms: u64,
}

impl TaskTally {
    fn add(&mut self, row: &EndedRow) {
        match row.status {
            Status::Completed => self.completed += 1,
            Status::Timeout => self.timeout += 1,
            Status::Cancelled => self.cancelled += 1,
            _ => self.failed += 1,
        }
        for ((histogram, sum), time) in self.histograms().into_iter().zip(row.times) {
            if let Some(time) = time {
                histogram.add(time);
                *sum = sum.saturating_add(time);
            }
        }
    }

    fn histograms(&mut self) -> [(&mut SparseHistogram, &mut u64); 3] {
        let [delay, run, response] = &mut self.sums;
        [(&mut self.delay, delay), (&mut self.run, run), (&mut self.response, response)]
    }

    fn merge(&mut self, other: &Self) {
        for (own, more) in [
            (&mut self.completed, other.completed),
            (&mut self.failed, other.failed),
            (&mut self.timeout, other.timeout),
            (&mut self.cancelled, other.cancelled),
            (&mut self.busy_ms, other.busy_ms),
        ] {
            *own = own.saturating_add(more);
        }
        let others = [&other.delay, &other.run, &other.response].into_iter().zip(other.sums);
        for ((histogram, sum), (more, more_sum)) in self.histograms().into_iter().zip(others) {
            histogram.merge(more);
            *sum = sum.saturating_add(more_sum);
        }
    }

    /// Number of ended tasks.
    #[must_use]
    pub const fn ended(&self) -> u64 {
        self.completed.saturating_add(self.failed).saturating_add(self.timeout).saturating_add(self.cancelled)
    }
}

/// The counts of a period.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PeriodCounts {
    /// All tasks.
    pub all: TaskTally,
    /// The tasks of each device, by its id, or of each type.
    pub by: BTreeMap<String, TaskTally>,
}

impl PeriodCounts {
    /// Counts a task if it ended in this period, and the time of its attempts within the period.
    pub fn add(&mut self, row: &EndedRow, by: GroupBy, from: u64, to: u64) {
        for (device, began, ended) in &row.busy {
            let busy = (*ended).min(to).saturating_sub((*began).max(from));
            if busy > 0 {
                self.all.busy_ms = self.all.busy_ms.saturating_add(busy);
                let own = match by {
                    GroupBy::Device => self.of(&device.to_string()),
                    GroupBy::Type => self.of(&row.task_type),
                };
                own.busy_ms = own.busy_ms.saturating_add(busy);
            }
        }

        if !(from..=to).contains(&row.ended_wall_ms) {
            return;
        }

        self.all.add(row);
        let key = match by {
            GroupBy::Device => row.device.map_or_else(|| NO_DEVICE.to_owned(), |device| device.to_string()),
            GroupBy::Type => row.task_type.clone(),
        };
        self.of(&key).add(row);
    }

    fn of(&mut self, key: &str) -> &mut TaskTally {
        let room = self.by.len() < KEYS_MAX || self.by.contains_key(key);
        self.by.entry(if room { key } else { OTHERS }.to_owned()).or_default()
    }

    /// Adds the counts of another device.
    pub fn merge(&mut self, other: &Self) {
        self.all.merge(&other.all);
        for (key, tally) in &other.by {
            self.of(key).merge(tally);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rc_scheduler::{
        AttemptOutcome, Bytes, ClosedFact, CommittedFact, DeviceId, Epoch, ErrorClass, Fact, FactRecord, Incarnation,
        LeasedFact, SettledFact, SubmittedFact, TaskVerdict, TimeSpan,
    };

    const ACCEPTOR: DeviceId = DeviceId([1; 16]);
    const FIRST: DeviceId = DeviceId([2; 16]);
    const SECOND: DeviceId = DeviceId([3; 16]);
    const INC: Incarnation = Incarnation { boots: 1, wakes: 0 };

    fn attempt(n: u32, to: DeviceId, error: Option<ErrorClass>, started: u64, run: u64) -> [Fact; 2] {
        let epoch = Epoch::new(1, n, 0);
        let lease = LeasedFact {
            epoch,
            to,
            to_inc: INC,
            by: ACCEPTOR,
            by_inc: INC,
            attempt: n,
            losses: 0,
            score_ppm: 1,
            copy_of: None,
        };
        let outcome = AttemptOutcome {
            error: error.map(|class| (class, String::new())),
            body: Bytes::default(),
            started_wall_ms: started,
            finished_wall_ms: started + run,
            run: TimeSpan::from_ms(run),
        };
        let close = rc_scheduler::LeaseEnd::Finished(outcome);
        [Fact::Leased(lease), Fact::Closed(ClosedFact { epoch, by: to, by_inc: INC, close })]
    }

    fn task(facts: impl IntoIterator<Item = Fact>, verdict: TaskVerdict) -> EndedRow {
        let spec = Bytes::default();
        let payload = Bytes::default();
        let submitted = SubmittedFact { by: ACCEPTOR, by_inc: INC, number: 1, nonce: 1, wall_ms: 1_000, spec, payload };
        let settled = SettledFact { round: 0, term: 1, by: ACCEPTOR, by_inc: INC, verdict };
        let committed = CommittedFact { round: 0, term: 1, by: ACCEPTOR, disks: 2 };
        let ends = [Fact::Submitted(submitted), Fact::Settled(settled), Fact::Committed(committed)];
        EndedRow::of(&FactRecord::from_facts(facts.into_iter().chain(ends)), "echo".to_owned()).unwrap()
    }

    #[test]
    fn tasks_are_counted_from_their_facts() {
        let again = attempt(1, FIRST, Some(ErrorClass::Network), 1_500, 200).into_iter();
        let again = task(again.chain(attempt(2, SECOND, None, 3_000, 400)), TaskVerdict::Result(Epoch::new(1, 2, 0)));
        let failed =
            TaskVerdict::Failed { class: ErrorClass::Task, message: String::new(), epoch: Some(Epoch::new(1, 1, 0)) };
        let failed = task(attempt(1, FIRST, Some(ErrorClass::Task), 1_100, 100), failed);
        let cancelled = task([], TaskVerdict::Cancelled);
        let mut counts = PeriodCounts::default();
        let mut types = PeriodCounts::default();
        for row in [&again, &failed, &cancelled] {
            counts.add(row, GroupBy::Device, 0, 10_000);
            types.add(row, GroupBy::Type, 0, 10_000);
        }
        let all = &counts.all;
        assert_eq!((all.completed, all.failed, all.timeout, all.cancelled, all.ended()), (1, 1, 0, 1, 3));
        assert_eq!(all.sums, [2_100_000, 500_000, 2_600_000], "delay and run are response");
        assert_eq!(all.busy_ms, 700);
        let of = |device: DeviceId| &counts.by[&device.to_string()];
        assert_eq!((of(FIRST).failed, of(FIRST).completed, of(FIRST).busy_ms), (1, 0, 300));
        assert_eq!((of(SECOND).failed, of(SECOND).completed, of(SECOND).busy_ms), (0, 1, 400));
        assert_eq!(of(SECOND).sums[2], 2_400_000);
        assert_eq!(counts.by[NO_DEVICE].cancelled, 1, "the rows add up to the total");
        assert_eq!((types.by.len(), &types.by["echo"]), (1, &types.all));
        // If the period starts during the last attempt, only the part within the period counts.
        let mut late = PeriodCounts::default();
        late.add(&again, GroupBy::Device, 3_100, 10_000);
        late.add(&failed, GroupBy::Device, 3_100, 10_000);
        assert_eq!((late.all.ended(), late.all.busy_ms), (1, 300));
        let mut early = PeriodCounts::default();
        early.add(&again, GroupBy::Device, 0, 3_100);
        assert_eq!((early.all.ended(), early.all.busy_ms), (0, 300), "it ended later");
    }

    #[test]
    fn a_clock_that_was_not_set_does_not_ruin_the_figures() {
        const NOW: u64 = 1_790_000_000_000;
        let result = || TaskVerdict::Result(Epoch::new(1, 1, 0));
        // Accepted by a device that believes it is 1970.
        let accepted = task(attempt(1, FIRST, None, NOW, 400), result());
        // Run by such a device.
        let mut ran = task(attempt(1, FIRST, None, 5_000, 400), result());
        let mut counts = PeriodCounts::default();
        counts.add(&accepted, GroupBy::Device, NOW - 1_000, NOW + 1_000);
        assert_eq!((counts.all.completed, counts.all.sums), (1, [0, 400_000, 0]), "the delay is unknown");
        assert_eq!((counts.all.delay.count(), counts.all.run.count()), (0, 1));
        ran.ended_wall_ms = NOW;
        counts.add(&ran, GroupBy::Device, NOW - 1_000, NOW + 1_000);
        assert_eq!(counts.all.sums, [4_000_000, 800_000, 4_400_000], "neither clock was set");
    }

    #[test]
    fn counts_of_several_devices_add_up_and_stay_bounded() {
        let row = task(attempt(1, FIRST, None, 1_100, 100), TaskVerdict::Result(Epoch::new(1, 1, 0)));
        let mut one = PeriodCounts::default();
        let mut other = PeriodCounts::default();
        for n in 0..1_000 {
            let row = EndedRow { task_type: format!("t{n}"), ..row.clone() };
            (if n % 2 == 0 { &mut one } else { &mut other }).add(&row, GroupBy::Type, 0, 10_000);
        }
        let text = serde_json::to_string(&other).unwrap();
        one.merge(&serde_json::from_str(&text).unwrap());
        assert_eq!((one.all.completed, one.all.run.count()), (1_000, 1_000));
        assert_eq!(one.by.len(), KEYS_MAX + 1);
        assert_eq!(one.by.values().map(TaskTally::ended).sum::<u64>(), 1_000);
    }
}
