//! The recent results of one job, from which a coordinator expects the next ones (rule 28e).

use super::sizes::{InputSize, SizeTrend};
use crate::id::DeviceId;
use crate::time::{MonoTime, TimeSpan};
use alloc::collections::VecDeque;

/// The number of results that are remembered.
const RESULTS_MAX: usize = 48;

/// A command that has succeeded.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ArrivedResult {
    pub(crate) device: DeviceId,
    pub(crate) size: InputSize,
    /// Its run time on a device of ordinary speed.
    pub(crate) length: TimeSpan,
    /// The rest of the time from `began` to `arrived`, in which its input and its result travelled.
    pub(crate) transit: TimeSpan,
    pub(crate) began: MonoTime,
    pub(crate) arrived: MonoTime,
}

/// The run times to expect for a command on a device of ordinary speed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct ExpectedLength {
    pub(crate) usual: TimeSpan,
    pub(crate) longest: TimeSpan,
    /// Beyond this time, either the command or its device is unlike the others.
    pub(crate) limit: TimeSpan,
}

/// The latest results of a job, the oldest first.
#[derive(Clone, Debug, Default)]
pub(crate) struct RecentResults(VecDeque<ArrivedResult>);

impl RecentResults {
    pub(crate) fn add(&mut self, result: ArrivedResult) {
        if self.0.len() == RESULTS_MAX {
            self.0.pop_front();
        }
        self.0.push_back(ArrivedResult { length: result.length.min(super::runs::LONGEST), ..result });
    }

    /// The results from a device, the latest first.
    pub(crate) fn of(&self, device: DeviceId) -> impl Iterator<Item = &ArrivedResult> {
        self.0.iter().rev().filter(move |result| result.device == device)
    }

    /// The results from all other devices.
    pub(crate) fn without(&self, device: DeviceId) -> impl Iterator<Item = &ArrivedResult> {
        self.0.iter().filter(move |result| result.device != device)
    }

    /// The length of a command on `holder`, judged by the other devices, so that a slow one does not set its own standard.
    pub(crate) fn expect(&self, size: InputSize, holder: DeviceId) -> Option<ExpectedLength> {
        let mut trend = SizeTrend::new(self.without(holder).next()?.size);
        let mut mean = TimeSpan::ZERO;
        let mut count = 0;
        for result in self.without(holder) {
            count += 1;
            trend.add(result.size, result.length, mean, count as u8);
            mean = TimeSpan((mean.0 * (count - 1) + result.length.0) / count);
        }

        let percent = |result: &ArrivedResult| 100 * result.length.0 / trend.time(result.size, mean).0.max(1);
        let usual = trend.time(size, mean);
        let longest = usual.percent(self.without(holder).map(percent).fold(100, u64::max));
        // The fewer results there are, the likelier is a longer one.
        Some(ExpectedLength { usual, longest, limit: longest.percent(125 + 400 / count) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_recent_results_of_other_devices_set_the_limit() {
        let [healthy, slow] = [1, 2].map(|n| DeviceId([n; 16]));
        let limit_ms = |runs: &[(DeviceId, u64, usize)]| {
            let (mut results, size) = (RecentResults::default(), InputSize::default());
            for &(device, seconds, count) in runs {
                let (transit, began, arrived) = Default::default();
                let length = TimeSpan::from_secs(seconds);
                (0..count).for_each(|_| results.add(ArrivedResult { device, size, length, transit, began, arrived }));
            }
            results.expect(size, slow).map(|length| length.limit.as_ms())
        };
        assert_eq!(limit_ms(&[(slow, 9, 5)]), None);
        assert_eq!(limit_ms(&[(healthy, 1, 1)]), Some(5_250));
        assert_eq!(limit_ms(&[(healthy, 1, 1), (healthy, 3, 1)]), Some(9_750));
        assert_eq!(limit_ms(&[(healthy, 30, 9), (healthy, 1, 40), (slow, 9, 8)]), Some(1_350));
    }
}
