//! Predicts the demand for a service, so that a replica is ready before it is needed (rule 33m).
//!
//! A replica needs 30 s to start, and the load rises by 30 points a minute. Rule 33k sees 75 %, waits for 15 s, and has the
//! next replica ready at 100 %. A line through the recent loads reaches 75 % within those 50 s when the load is 50 %. From
//! then on the replica counts as busy, and rule 33k adds one in time.
//!
//! A line fits any data, so it counts only if its slope is significant and each quarter of the data lies above the one
//! before. The first test rejects noise, and the second a step to a steady load.

use super::scaling::{BUSY_MS, LOAD_WINDOW_MS, ReplicaLoad};
use alloc::collections::VecDeque;
use alloc::vec::Vec;

/// The longest prediction.
const AHEAD_MS_MAX: u64 = 300_000;
/// The fewest windows from which a trend is read.
const WINDOWS_MIN: usize = 12;
/// The least ratio of the slope to its standard error. Noise reaches it in about one window of 10,000.
const T_VALUE_MIN: i128 = 5;

/// The recent demand for a service, as the holder of one replica sees it.
#[derive(Clone, Debug)]
pub struct DemandForecast {
    /// How far it predicts, in windows of [`LOAD_WINDOW_MS`].
    ahead: usize,
    /// The demand in each window, in percent of one replica; the newest last.
    demands: VecDeque<u64>,
}

impl DemandForecast {
    /// A forecast for a program that needs so many milliseconds to become ready.
    #[must_use]
    pub fn new(start_ms: u64) -> Self {
        let ahead_ms = AHEAD_MS_MAX.min(start_ms.saturating_add(BUSY_MS + LOAD_WINDOW_MS));
        Self { ahead: ahead_ms.div_ceil(LOAD_WINDOW_MS) as usize, demands: VecDeque::new() }
    }

    fn windows_max(&self) -> usize {
        WINDOWS_MIN.max(2 * self.ahead)
    }

    fn add(&mut self, demand: u64) {
        if self.demands.len() == self.windows_max() {
            self.demands.pop_front();
        }
        self.demands.push_back(demand);
    }

    /// Notes a time without connections, in which nothing was measured.
    pub fn add_pause(&mut self, pause_ms: u64) {
        for _ in 0..(pause_ms / LOAD_WINDOW_MS).min(self.windows_max() as u64) {
            self.add(0);
        }
    }

    /// Notes a window in which this replica, one of `replicas`, was busy for `percent` of the time. Returns the load to publish.
    pub fn measure(&mut self, percent: u64, replicas: usize) -> ReplicaLoad {
        // Unlike the load, the demand does not drop when a replica is added.
        let replicas = replicas.max(1) as u64;
        self.add(percent * replicas);

        match self.predicted().map(|demand| ReplicaLoad::of_percent(demand / replicas)) {
            Some(ReplicaLoad::Busy) => ReplicaLoad::Busy,
            _ => ReplicaLoad::of_percent(percent),
        }
    }

    /// The value of the least-squares line at the end of the prediction; `None` unless the demand is rising.
    fn predicted(&self) -> Option<u64> {
        let demands = Vec::from_iter(self.demands.iter().map(|demand| i128::from(*demand)));
        if demands.len() < WINDOWS_MIN.max(self.ahead) || !rises_throughout(&demands) {
            return None;
        }

        // Times count in half windows from the middle, so that they are integers with a sum of 0.
        let count = demands.len() as i128;
        let times = || (0..count).map(|index| 2 * index - (count - 1));
        let sum_tt: i128 = times().map(|time| time * time).sum();
        let sum_td: i128 = times().zip(&demands).map(|(time, demand)| time * demand).sum();
        let sum_d: i128 = demands.iter().sum();
        let sum_dd: i128 = demands.iter().map(|demand| demand * demand).sum();

        // t² = (n − 2) · explained / (total − explained), with both sums of squares scaled by n · Σt².
        let explained = count * sum_td * sum_td;
        let total = sum_tt * (count * sum_dd - sum_d * sum_d);
        if (count - 2) * explained < T_VALUE_MIN.pow(2) * (total - explained) {
            return None;
        }

        let end = count - 1 + 2 * self.ahead as i128;
        u64::try_from(sum_d / count + sum_td * end / sum_tt).ok()
    }
}

/// Whether each quarter adds at least a twelfth of the whole rise. On a straight line, each adds a third.
fn rises_throughout(demands: &[i128]) -> bool {
    let quarters = demands[demands.len() % 4..].chunks(demands.len() / 4);
    let sums = Vec::from_iter(quarters.map(|quarter| quarter.iter().sum::<i128>()));
    let rise = sums[3] - sums[0];
    rise > 0 && sums.windows(2).all(|pair| 12 * (pair[1] - pair[0]) >= rise)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The first of these loads at which the only replica counts as busy.
    fn first_busy(start_ms: u64, loads: impl IntoIterator<Item = u64>) -> Option<u64> {
        let mut forecast = DemandForecast::new(start_ms);
        loads.into_iter().find(|percent| forecast.measure(*percent, 1) == ReplicaLoad::Busy)
    }

    #[test]
    fn a_rising_load_is_busy_as_early_as_its_replica_needs() {
        // One point in each window. 30 s, 15 s and a window are ten windows, and the limit is sixty.
        assert_eq!(first_busy(30_000, 0..100), Some(66));
        assert_eq!(first_busy(0, 0..100), Some(72));
        assert_eq!(first_busy(3_600_000, (0..400).map(|window| window / 4)), Some(61));
    }

    #[test]
    fn a_step_to_a_steady_load_is_no_trend() {
        for start_ms in [0, 30_000, 280_000] {
            assert_eq!(first_busy(start_ms, [0; 130].into_iter().chain([70; 130])), None, "{start_ms}");
        }
    }

    #[test]
    fn a_noisy_day_is_never_busy_for_long_enough_to_add_a_replica() {
        let mut state = 1_u64;
        let mut noisy = || {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            20 + (state >> 33) % 50
        };

        for start_ms in [0, 30_000, 280_000] {
            let mut forecast = DemandForecast::new(start_ms);
            let day = Vec::from_iter((0..17_280).map(|_| forecast.measure(noisy(), 1)));
            assert!(day.windows(3).all(|loads| loads != [ReplicaLoad::Busy; 3]), "{start_ms}");
        }
    }
}
