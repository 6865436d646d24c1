//! Sorts devices into classes by the speed that they advertise, and gives the faster classes a bonus on their score (rule
//! 22e). Knows nothing about run times.

use crate::device::DeviceRecord;
use crate::id::DeviceId;
use crate::task::TaskSpec;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;

/// The speed of an ordinary core, and of all devices as long as none advertises one.
pub(crate) const SPEED_ORDINARY: u32 = 1_000;
/// Advertised speeds are limited to this range, so that an absurd one overflows nothing.
const SPEED_RANGE: (u32, u32) = (10, 100_000);
/// The bonus for twice the speed, parts per million.
const BONUS_PER_DOUBLING: u32 = 250_000;
/// The highest bonus. It is less than the cost of a long transfer (rule 22d), which a faster core may never make up for.
const BONUS_MAX: u32 = 600_000;

/// The speeds of some devices. Measurements are noisy, so similar ones count as equal.
#[derive(Clone, Debug, Default)]
pub(crate) struct DeviceSpeeds {
    /// For each device that advertises a speed, that speed and the one of its class.
    devices: BTreeMap<DeviceId, (u32, u32)>,
    /// The slowest, the median and the fastest class.
    range: Option<[u32; 3]>,
}

impl DeviceSpeeds {
    /// The speeds in these records.
    pub(crate) fn of<'a>(records: impl IntoIterator<Item = &'a DeviceRecord>) -> Self {
        let known = records.into_iter().filter_map(|record| Some((record.device, (advertised(record)?, 0))));
        let mut speeds = Self { devices: known.collect(), range: None };
        speeds.classify();
        speeds
    }

    /// Notes the latest record of a device.
    pub(crate) fn note(&mut self, record: &DeviceRecord) {
        let speed = advertised(record);
        if speed != self.devices.get(&record.device).map(|(speed, _)| *speed) {
            self.devices.remove(&record.device);
            self.devices.extend(speed.map(|speed| (record.device, (speed, 0))));
            self.classify();
        }
    }

    fn classify(&mut self) {
        let mut sorted: Vec<_> = self.devices.values_mut().collect();
        sorted.sort_unstable_by_key(|(speed, _)| core::cmp::Reverse(*speed));
        let (mut first, mut previous) = (None, 0);
        for (speed, class) in sorted.iter_mut().map(|entry| &mut **entry) {
            // A class ends at a gap if possible, so that its border does not separate identical machines.
            let has_gap = 10 * previous >= 11 * *speed;
            let is_in = |first: &u32| 2 * first < 3 * *speed || !has_gap && *first < 2 * *speed;
            *class = first.filter(is_in).unwrap_or(*speed);
            (first, previous) = (Some(*class), *speed);
        }
        let last = sorted.len().checked_sub(1);
        self.range = last.map(|last| [last, sorted.len() / 2, 0].map(|place| sorted[place].1));
    }

    /// The speed of a device's class. A device that advertises none counts as the median.
    pub(crate) fn class_of(&self, device: DeviceId) -> u32 {
        let Some([_, median, _]) = self.range else { return SPEED_ORDINARY };
        self.devices.get(&device).map_or(median, |(_, class)| *class)
    }

    /// Whether any device advertises a speed.
    pub(crate) const fn are_advertised(&self) -> bool {
        self.range.is_some()
    }

    /// Whether there is more than one class.
    pub(crate) fn differ(&self) -> bool {
        self.range.is_some_and(|[slowest, _, fastest]| slowest < fastest)
    }

    /// Whether the run time of a task depends on the device's class.
    pub(crate) fn matter_for(&self, spec: &TaskSpec) -> bool {
        self.differ() && spec.computes()
    }

    /// Whether a faster class exists than that of this device.
    pub(crate) fn is_outclassed(&self, device: DeviceId) -> bool {
        self.range.is_some_and(|[.., fastest]| self.class_of(device) < fastest)
    }

    /// The amount that is added to the score of a device, parts per million.
    pub(crate) fn bonus(&self, spec: &TaskSpec, device: DeviceId) -> u32 {
        let Some([slowest, _, fastest]) = self.range.filter(|_| self.matter_for(spec)) else { return 0 };
        let plain = |speed| u64::from(BONUS_PER_DOUBLING) * u64::from(log2_milli(speed) - log2_milli(slowest)) / 1_000;
        (plain(self.class_of(device)) * u64::from(BONUS_MAX) / plain(fastest).max(BONUS_MAX.into())) as u32
    }
}

fn advertised(record: &DeviceRecord) -> Option<u32> {
    record.capacity.speed_permille.map(|speed| speed.clamp(SPEED_RANGE.0, SPEED_RANGE.1))
}

/// The binary logarithm in thousandths, linear between powers of two.
const fn log2_milli(speed: u32) -> u32 {
    let bits = speed.ilog2();
    1_000 * bits + ((1_000 * speed) >> bits) - 1_000
}

#[cfg(test)]
mod tests {
    use super::*;

    fn speeds(advertised: &[Option<u32>]) -> DeviceSpeeds {
        let mut speeds = DeviceSpeeds::default();
        for (n, speed) in (0..).zip(advertised) {
            let mut record = DeviceRecord { device: DeviceId([n; 16]), ..DeviceRecord::default() };
            for speed in [Some(77), *speed] {
                record.capacity.speed_permille = speed;
                speeds.note(&record);
            }
        }
        speeds
    }

    fn bonuses(task_type: &str, advertised: &[Option<u32>]) -> Vec<u32> {
        let (speeds, spec) = (speeds(advertised), TaskSpec { task_type: task_type.into(), ..TaskSpec::idempotent() });
        (0..advertised.len() as u8).map(|n| speeds.bonus(&spec, DeviceId([n; 16])) / 1_000).collect()
    }

    #[test]
    fn similar_speeds_are_one_class() {
        for (advertised, classes) in [
            (&[1_000, 1_490, 1_200][..], &[1_490, 1_490, 1_490][..]),
            (&[1_000, 1_500], &[1_000, 1_500]),
            (&[1_500, 1_020, 980], &[1_500, 1_500, 1_500]),
            (&[4_000, 1_020, 980, 250], &[4_000, 1_020, 1_020, 250]),
            (&[100, 92, 85, 78, 72, 66, 61, 56, 52, 48], &[100, 100, 100, 100, 100, 100, 100, 100, 100, 48]),
            (&[0, u32::MAX], &[10, 100_000]),
        ] {
            let speeds = speeds(&Vec::from_iter(advertised.iter().copied().map(Some)));
            let found = (0..advertised.len() as u8).map(|n| speeds.class_of(DeviceId([n; 16])));
            assert_eq!(Vec::from_iter(found), classes);
        }
    }

    #[test]
    fn the_bonus_grows_with_each_doubling_and_is_bounded() {
        assert_eq!(bonuses("command", &[Some(500), Some(1_000), Some(2_000)]), [0, 250, 500]);
        assert_eq!(bonuses("command", &[Some(250), Some(1_000), Some(4_000)]), [0, 300, 600]);
        assert_eq!(bonuses("command", &[Some(0), Some(u32::MAX)]), [0, 600]);
        assert_eq!(bonuses("command", &[Some(1_000), Some(1_300), None]), [0, 0, 0]);
        assert_eq!(bonuses("command", &[Some(500), Some(1_000), Some(2_000), None]), [0, 250, 500, 250]);
        assert_eq!(bonuses("sleep", &[Some(500), Some(2_000)]), [0, 0]);
    }
}
