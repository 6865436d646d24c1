//! Statistics of run times by task type, and of the relative speed of devices.

use super::paces::{DevicePace, DevicePaces};
use super::sizes::{InputSize, SizeTrend};
use crate::device::DeviceRecord;
use crate::id::DeviceId;
use crate::placement::DeviceSpeeds;
use crate::task::type_computes;
use crate::time::{MonoTime, TimeSpan};
use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::string::String;

/// Run times by task type.
#[derive(Clone, Debug, Default)]
pub(crate) struct RunTimes {
    types: BTreeMap<String, RunTimeStats>,
    /// For types of which no attempt has ended, when the first one started, the advertised pace of its device, and its size.
    tries: BTreeMap<String, (MonoTime, DevicePace, InputSize)>,
    speeds: DeviceSpeeds,
    /// The paces with types that wait, and the corrections of `speeds` for those that compute.
    paces: [DevicePaces; 2],
    /// The number of the type and the run time of the last attempt on each device, while speeds are advertised.
    last: BTreeMap<DeviceId, (u32, TimeSpan)>,
    types_seen: u32,
}

/// Run times of one type.
#[derive(Clone, Debug)]
struct RunTimeStats {
    number: u32,
    /// For so many more runs, the type counts as one whose tasks differ too much to show the speed of a device.
    irregular_for: u8,
    /// An exponentially weighted mean with weight 1/8.
    mean: TimeSpan,
    /// The mean normalised to a device of usual speed, and the number of runs in it, up to a limit.
    usual: (TimeSpan, u8),
    trend: SizeTrend,
    /// The distribution of successful runs.
    spread: Option<Box<RunTimeHistogram>>,
}

/// Longer runs count as this long: a member may report absurd values, which must not be remembered for long.
pub(super) const LONGEST: TimeSpan = TimeSpan::from_secs(24 * 3_600);
/// Most types remembered; beyond that, the alphabetically first one is forgotten.
const TYPES_MAX: usize = 1_024;
/// An advertised speed weighs as much as this many attempts.
const SPEED_TRUST: u32 = 16;
/// A type is irregular for this many runs after two that followed each other on one device differed by this factor.
const IRREGULAR: (u8, u64) = (16, 3);
/// An attempt that has just started counts as having run for this long.
const TRIED_MIN: TimeSpan = TimeSpan::from_ms(1);

impl RunTimes {
    /// Notes the speed in the latest record of a device.
    pub(crate) fn note_speed(&mut self, record: &DeviceRecord) {
        self.speeds.note(record);
    }

    /// The speeds that devices advertise.
    pub(crate) const fn speeds(&self) -> &DeviceSpeeds {
        &self.speeds
    }

    #[cfg(test)]
    pub(crate) fn sample(&mut self, task_type: &str, by: DeviceId, run: TimeSpan, ok: bool) {
        self.sample_sized(task_type, InputSize::default(), by, run, ok);
    }

    /// Adds a run, with its device and whether it succeeded.
    pub(crate) fn sample_sized(&mut self, task_type: &str, size: InputSize, by: DeviceId, run: TimeSpan, ok: bool) {
        let run = run.min(LONGEST);
        if !self.types.contains_key(task_type) {
            if self.types.len() >= TYPES_MAX {
                self.types.pop_first();
            }
            self.tries.remove(task_type);
            self.types_seen = self.types_seen.wrapping_add(1);
            let number = self.types_seen;
            let usual = (TimeSpan::ZERO, 0);
            self.types.insert(
                task_type.into(),
                RunTimeStats { number, irregular_for: 0, mean: run, usual, trend: SizeTrend::new(size), spread: None },
            );
        }

        let computes = type_computes(task_type);
        let advertised = self.advertised(task_type, DevicePace::USUAL, by);
        let trust = if computes && self.speeds.are_advertised() { SPEED_TRUST } else { 0 };
        let paces = &mut self.paces[usize::from(computes)];
        let Some(runs) = self.types.get_mut(task_type) else { return };

        runs.mean = TimeSpan((7 * runs.mean.0 + run.0) / 8);
        runs.irregular_for = runs.irregular_for.saturating_sub(1);
        if trust > 0
            && let Some((number, last)) = self.last.insert(by, (runs.number, run))
            && number == runs.number
            && run.max(last).0 > IRREGULAR.1 * run.min(last).0
        {
            runs.irregular_for = IRREGULAR.0;
        }

        let (usual, count) = &mut runs.usual;
        // Where lengths differ much, a slow device looks fast: at first only its short tasks end.
        if *count > 0 && runs.irregular_for == 0 && runs.trend.is_usual(size) {
            paces.compare(by, run, advertised.takes(runs.trend.time(size, *usual)), trust);
        }

        // Copies depend on the mean, and one of a few runs would miss the rare long tasks.
        *count = (*count + 1).min(if trust > 0 { 32 } else { 8 });
        let n = u64::from(*count);
        let normalised = paces.of(by).usual(advertised.usual(run));
        runs.trend.add(size, normalised, *usual, *count);
        *usual = TimeSpan(((n - 1) * usual.0 + normalised.0) / n);

        if ok {
            runs.spread.get_or_insert_default().add(run);
        }
    }

    /// Forgets how long tasks of a type take. The paces of devices stay.
    pub(crate) fn forget(&mut self, task_type: &str) {
        self.types.remove(task_type);
        self.tries.remove(task_type);
    }

    /// The mean run time of a type; zero if none has run.
    pub(crate) fn mean(&self, task_type: &str) -> TimeSpan {
        self.types.get(task_type).map_or(TimeSpan::ZERO, |runs| runs.mean)
    }

    /// Notes that an attempt of a type starts on a device.
    pub(crate) fn begins(&mut self, task_type: &str, size: InputSize, on: DeviceId, now: MonoTime) {
        if !self.types.contains_key(task_type) && !self.tries.contains_key(task_type) {
            if self.tries.len() >= TYPES_MAX {
                self.tries.pop_first();
            }
            self.tries.insert(task_type.into(), (now, self.advertised(task_type, DevicePace::USUAL, on), size));
        }
    }

    /// The duration of a task of this type on a device of usual speed. As long as none has ended, twice the time that
    /// the first one has run so far; `None` if none has started.
    pub(crate) fn usual(&self, task_type: &str, now: MonoTime) -> Option<TimeSpan> {
        let known = self.types.get(task_type).map(|runs| runs.usual.0);
        let so_far =
            |(since, pace, _): &(MonoTime, DevicePace, _)| pace.usual(TimeSpan(2 * now.since(*since).max(TRIED_MIN).0));
        known.or_else(|| self.tries.get(task_type).map(so_far))
    }

    /// The same for an input of this size.
    pub(crate) fn usual_for(&self, task_type: &str, size: InputSize, now: MonoTime) -> Option<TimeSpan> {
        let known = self.types.get(task_type).map(|runs| runs.trend);
        let trend = known.or_else(|| Some(SizeTrend::new(self.tries.get(task_type)?.2)))?;
        Some(trend.time(size, self.usual(task_type, now)?))
    }

    /// The duration of an attempt on a device; one second if none has ended.
    pub(crate) fn takes(&self, task_type: &str, size: InputSize, on: DeviceId) -> TimeSpan {
        let usual = self.types.get(task_type).map(|runs| runs.trend.time(size, runs.usual.0));
        usual.map_or(TimeSpan::from_secs(1), |usual| self.pace(task_type, on).takes(usual))
    }

    /// The relative speed of a device with tasks of this type.
    pub(crate) fn pace(&self, task_type: &str, device: DeviceId) -> DevicePace {
        self.advertised(task_type, self.paces[usize::from(type_computes(task_type))].of(device), device)
    }

    /// The pace of a device by its advertised speed alone.
    pub(crate) fn advertised_pace(&self, device: DeviceId) -> DevicePace {
        DevicePace::USUAL.at_speed(self.speeds.class_of(device))
    }

    /// Applies the advertised speed of a device to a pace, if it matters for the type.
    fn advertised(&self, task_type: &str, pace: DevicePace, device: DeviceId) -> DevicePace {
        if type_computes(task_type) { pace.at_speed(self.speeds.class_of(device)) } else { pace }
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
    let bits = BITS_MIN as usize + class / STEPS;
    let step = class % STEPS;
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
