//! Learns how the run time of a job's commands grows with the size of their inputs (rule 22f).

use crate::time::TimeSpan;

/// Smaller inputs count as this large: the start of a command takes longer than reading them.
const KIB_MIN: u32 = 16;
/// A terabyte, so that no product overflows.
const KIB_MAX: u32 = 1 << 30;
/// Sizes that have varied by this part of the distance to a new size weigh as much as the assumption of proportion.
const EVIDENCE_PART: i128 = 8;

/// The size of a command's input, in KiB.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct InputSize(u32);

impl Default for InputSize {
    fn default() -> Self {
        Self(KIB_MIN)
    }
}

impl InputSize {
    pub(crate) fn of_bytes(bytes: u64) -> Self {
        Self((bytes >> 10).clamp(KIB_MIN.into(), KIB_MAX.into()) as u32)
    }

    pub(crate) fn less(self, bytes: u64) -> Self {
        Self::of_bytes((u64::from(self.0) << 10).saturating_sub(bytes))
    }

    /// The same for all sizes within one doubling.
    pub(super) const fn rounded(self) -> Self {
        Self(1 << self.0.ilog2())
    }
}

/// A straight line through the recent runs of a type, by least squares. The mean of the times is kept beside it.
#[derive(Clone, Copy, Debug)]
pub(super) struct SizeTrend {
    mean_kib: i128,
    variance: i128,
    covariance: i128,
}

impl SizeTrend {
    pub(super) fn new(first: InputSize) -> Self {
        Self { mean_kib: first.0.into(), variance: 0, covariance: 0 }
    }

    /// Adds a run with the weight of one in `count`. `mean` is that of the times before it.
    pub(super) fn add(&mut self, size: InputSize, run: TimeSpan, mean: TimeSpan, count: u8) {
        let count = i128::from(count);
        let larger = i128::from(size.0) - self.mean_kib;
        let longer = i128::from(run.0) - i128::from(mean.0);
        self.mean_kib += larger / count;
        self.variance = (self.variance + larger * larger / count) * (count - 1) / count;
        self.covariance = (self.covariance + larger * longer / count) * (count - 1) / count;
    }

    /// Whether a size is so close to the known ones that a run tells the speed of its device.
    pub(super) fn is_usual(&self, size: InputSize) -> bool {
        (self.mean_kib / 2..=2 * self.mean_kib).contains(&size.0.into())
    }

    /// The time for an input. It is proportional to the size until runs of different sizes show otherwise.
    pub(super) fn time(&self, size: InputSize, mean: TimeSpan) -> TimeSpan {
        let larger = i128::from(size.0) - self.mean_kib;
        let mean = i128::from(mean.0);
        let doubt = (larger / EVIDENCE_PART).pow(2) + 1;
        let growth = (self.covariance + doubt * mean / self.mean_kib).max(0);
        let on_line = mean + growth.saturating_mul(larger) / (self.variance + doubt);

        // A steep line would give small inputs no time at all.
        let least = mean.min(mean * i128::from(size.0) / self.mean_kib / 2);
        TimeSpan(on_line.max(least).min(mean.max(super::runs::LONGEST.0.into())) as u64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The seconds for a size in MiB, after runs with these sizes and seconds.
    fn seconds(runs: &[(u64, u64)], mib: u64) -> u64 {
        let size = |mib: u64| InputSize::of_bytes(mib << 20);
        let (mut trend, mut mean) = (SizeTrend::new(size(runs[0].0)), TimeSpan::ZERO);
        for (count, (mib, seconds)) in (1..).zip(runs) {
            let run = TimeSpan::from_secs(*seconds);
            trend.add(size(*mib), run, mean, count);
            mean = TimeSpan((mean.0 * u64::from(count - 1) + run.0) / u64::from(count));
        }
        (trend.time(size(mib), mean).as_ms() + 500) / 1_000
    }

    #[test]
    fn time_follows_size_as_far_as_the_runs_show() {
        assert_eq!(seconds(&[(10, 5), (10, 5)], 100), 50, "in proportion, without evidence");
        assert_eq!(seconds(&[(100, 5), (10, 5), (50, 5)], 1), 5, "the size does not matter");
        assert_eq!(seconds(&[(100, 20), (10, 11), (50, 15)], 30), 13, "a start of 10 s");
        assert_eq!(seconds(&[(1_010, 10), (1_050, 50), (1_090, 90)], 1_030), 30, "beside a model of a gigabyte");
        assert_eq!(seconds(&[(1_010, 10), (1_050, 50), (1_090, 90)], 420), 10, "at least half of the proportion");
        assert_eq!(seconds(&[(100, 1), (10, 9)], 100), 5, "larger is never shorter");
        assert_eq!(seconds(&[(0, 24 * 3_600)], 1 << 40), 24 * 3_600);
    }
}
