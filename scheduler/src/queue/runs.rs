//! Statistics of run times by task type, and of the relative speed of devices.

use super::paces::{DevicePace, DevicePaces};
use crate::id::DeviceId;
use crate::time::{MonoTime, TimeSpan};
use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::string::String;

/// Run times by task type.
#[derive(Clone, Debug, Default)]
pub(crate) struct RunTimes {
    types: BTreeMap<String, RunTimeStats>,
    /// For types of which no attempt has ended, when the first one started.
    tries: BTreeMap<String, MonoTime>,
    paces: DevicePaces,
}

/// Run times of one type.
#[derive(Clone, Debug)]
struct RunTimeStats {
    /// An exponentially weighted mean with weight 1/8.
    mean: TimeSpan,
    /// The mean normalised to a device of usual speed, and the number of runs in it, up to a limit.
    usual: (TimeSpan, u8),
    /// The distribution of successful runs.
    spread: Option<Box<RunTimeHistogram>>,
}

/// Longer runs count as this long: a member may report absurd values, which must not be remembered for long.
const LONGEST: TimeSpan = TimeSpan::from_secs(24 * 3_600);
/// Most types remembered; beyond that, the alphabetically first one is forgotten.
const TYPES_MAX: usize = 1_024;

impl RunTimes {
    /// Adds a run, with its device and whether it succeeded.
    pub(crate) fn sample(&mut self, task_type: &str, by: DeviceId, run: TimeSpan, ok: bool) {
        let run = run.min(LONGEST);
        if !self.types.contains_key(task_type) {
            if self.types.len() >= TYPES_MAX {
                self.types.pop_first();
            }
            self.tries.remove(task_type);
            self.types.insert(task_type.into(), RunTimeStats { mean: run, usual: (TimeSpan::ZERO, 0), spread: None });
        }
        let Some(runs) = self.types.get_mut(task_type) else { return };
        runs.mean = TimeSpan((7 * runs.mean.0 + run.0) / 8);
        let (usual, count) = &mut runs.usual;
        if *count > 0 {
            self.paces.compare(by, run, *usual);
        }
        *count = (*count + 1).min(8);
        let n = u64::from(*count);
        *usual = TimeSpan(((n - 1) * usual.0 + self.paces.usual(by, run).0) / n);
        if ok {
            runs.spread.get_or_insert_default().add(run);
        }
    }

    /// The mean run time of a type; zero if none has run.
    pub(crate) fn mean(&self, task_type: &str) -> TimeSpan {
        self.types.get(task_type).map_or(TimeSpan::ZERO, |runs| runs.mean)
    }

    /// Notes that an attempt of a type starts.
    pub(crate) fn begins(&mut self, task_type: &str, now: MonoTime) {
        if !self.types.contains_key(task_type) && !self.tries.contains_key(task_type) {
            if self.tries.len() >= TYPES_MAX {
                self.tries.pop_first();
            }
            self.tries.insert(task_type.into(), now);
        }
    }

    /// The duration of a task of this type on a device of usual speed. As long as none has ended, twice the time that
    /// the first one has run so far; `None` if none has started.
    pub(crate) fn usual(&self, task_type: &str, now: MonoTime) -> Option<TimeSpan> {
        let known = self.types.get(task_type).map(|runs| runs.usual.0);
        known.or_else(|| self.tries.get(task_type).map(|since| TimeSpan(2 * now.since(*since).0)))
    }

    /// The duration of an attempt on a device; one second if none has ended.
    pub(crate) fn takes(&self, task_type: &str, on: DeviceId) -> TimeSpan {
        self.types.get(task_type).map_or(TimeSpan::from_secs(1), |runs| self.pace(on).takes(runs.usual.0))
    }

    /// The relative speed of a device.
    pub(crate) fn pace(&self, device: DeviceId) -> DevicePace {
        self.paces.of(device)
    }

    /// The 95th percentile of successful runs of a type, if at least `samples` are known.
    pub(crate) fn most_take(&self, task_type: &str, samples: u32) -> Option<TimeSpan> {
        self.types
            .get(task_type)?
            .spread
            .as_ref()
            .filter(|spread| spread.total >= samples.max(1))
            .map(|spread| spread.most())
    }
}

/// Bits of the longest distinguishable duration in microseconds: nineteen hours.
const BITS_MAX: u32 = 36;
/// Bits of the shortest distinguishable duration: a millisecond.
const BITS_MIN: u32 = 10;
/// Buckets per doubling.
const STEPS: usize = 4;
const CLASSES: usize = (BITS_MAX - BITS_MIN) as usize * STEPS;
/// When this many runs are counted, all counts are halved, so that old runs fade.
const TOTAL_MAX: u32 = 512;

/// A histogram of run times with four buckets per doubling.
#[derive(Clone, Debug)]
struct RunTimeHistogram {
    counts: [u16; CLASSES],
    total: u32,
}

impl Default for RunTimeHistogram {
    fn default() -> Self {
        Self { counts: [0; CLASSES], total: 0 }
    }
}

impl RunTimeHistogram {
    fn add(&mut self, run: TimeSpan) {
        if self.total >= TOTAL_MAX {
            self.counts.iter_mut().for_each(|count| *count /= 2);
            self.total = self.counts.iter().map(|count| u32::from(*count)).sum();
        }
        self.counts[class(run)] += 1;
        self.total += 1;
    }

    /// The upper bound of the bucket with the 95th percentile.
    fn most(&self) -> TimeSpan {
        let wanted = (self.total * 95).div_ceil(100);
        let mut seen = 0;
        for (class, count) in self.counts.iter().enumerate() {
            seen += u32::from(*count);
            if seen >= wanted {
                return end(class);
            }
        }
        end(CLASSES - 1)
    }
}

/// The bucket of a duration.
fn class(run: TimeSpan) -> usize {
    let micros = run.0.clamp(1 << BITS_MIN, (1 << BITS_MAX) - 1);
    let bits = micros.ilog2();
    let step = (micros >> (bits - 2)) as usize & (STEPS - 1);
    (bits - BITS_MIN) as usize * STEPS + step
}

/// The upper bound of a bucket.
fn end(class: usize) -> TimeSpan {
    let (bits, step) = (BITS_MIN as usize + class / STEPS, class % STEPS);
    TimeSpan(((STEPS + step + 1) as u64) << (bits - 2))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_usual_run_time_is_known_within_a_quarter() {
        for micros in [1, 1_023, 1_024, 5_000, 999_999, 1_000_000, 7_777_777, 60_000_000, 3_600_000_000] {
            let mut runs = RunTimes::default();
            (0..100).for_each(|n| {
                runs.sample("t", DeviceId::default(), TimeSpan(if n < 96 { micros } else { 100 * micros }), true)
            });
            let most = runs.most_take("t", 20).unwrap().0;
            assert!(most > micros && most <= (micros + micros / 4).max(1_280), "{micros}: {most}");
        }
        let mut runs = RunTimes::default();
        (0..100).for_each(|n| {
            runs.sample("t", DeviceId::default(), TimeSpan::from_ms(if n < 90 { 10 } else { 1_000 }), true)
        });
        assert!(runs.most_take("t", 20).unwrap() > TimeSpan::from_secs(1));
        runs.sample("t", DeviceId::default(), TimeSpan(u64::MAX), true);
        assert!(runs.most_take("t", 20).is_some());
    }

    #[test]
    fn few_runs_and_failed_ones_give_no_estimate() {
        let mut runs = RunTimes::default();
        (0..50).for_each(|_| runs.sample("t", DeviceId::default(), TimeSpan::from_secs(9), false));
        (0..19).for_each(|_| runs.sample("t", DeviceId::default(), TimeSpan::from_secs(1), true));
        assert_eq!((runs.most_take("t", 20), runs.most_take("u", 1)), (None, None));
        runs.sample("t", DeviceId::default(), TimeSpan::from_secs(1), true);
        assert!(runs.most_take("t", 20).is_some_and(|most| most < TimeSpan::from_ms(1_251)));
    }

    #[test]
    fn old_runs_are_forgotten() {
        let mut runs = RunTimes::default();
        (0..10_000).for_each(|_| runs.sample("t", DeviceId::default(), TimeSpan::from_secs(60), true));
        (0..10_000).for_each(|_| runs.sample("t", DeviceId::default(), TimeSpan::from_ms(10), true));
        assert!(runs.most_take("t", 20).unwrap() < TimeSpan::from_ms(13));
    }
}
