//! Sorts devices into classes by the speed that they advertise, and gives the faster classes a bonus on their score (rule
//! 22e). Knows nothing about run times.

use crate::device::DeviceRecord;
use crate::id::DeviceId;
use crate::task::TaskSpec;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::cmp::Reverse;
use core::ops::RangeInclusive;

/// The speed of an ordinary core, and of all devices as long as none advertises one.
pub(crate) const SPEED_ORDINARY: u32 = 1_000;
/// Advertised speeds are clamped to this range, so that an absurd value cannot cause an overflow.
const SPEED_RANGE: RangeInclusive<u32> = 10..=100_000;
/// The bonus for twice the speed, parts per million.
const BONUS_PER_DOUBLING: u32 = 250_000;
/// The highest bonus. It is less than the cost of a long transfer (rule 22d), which a faster core may never make up for.
const BONUS_MAX: u32 = 600_000;

/// The speeds of some devices. Measurements are noisy, so similar speeds count as equal.
#[derive(Clone, Debug, Default)]
pub(crate) struct DeviceSpeeds {
    /// The devices that advertise a speed.
    devices: BTreeMap<DeviceId, ClassifiedSpeed>,
    /// `None` if no device advertises a speed.
    classes: Option<ClassRange>,
}

#[derive(Clone, Copy, Debug)]
struct ClassifiedSpeed {
    /// The speed that the device advertises.
    speed: u32,
    /// The speed of its class, which is the speed of the fastest device in the class.
    class: u32,
}

impl ClassifiedSpeed {
    /// A speed whose class [`DeviceSpeeds::classify`] has yet to set.
    const fn unclassified(speed: u32) -> Self {
        Self { speed, class: 0 }
    }
}

/// The classes of the slowest, the median and the fastest device.
#[derive(Clone, Copy, Debug)]
struct ClassRange {
    slowest: u32,
    median: u32,
    fastest: u32,
}

impl DeviceSpeeds {
    /// The speeds in these records.
    pub(crate) fn of<'a>(records: impl IntoIterator<Item = &'a DeviceRecord>) -> Self {
        let devices = records
            .into_iter()
            .filter_map(|record| Some((record.device, ClassifiedSpeed::unclassified(advertised(record)?))))
            .collect();
        let mut speeds = Self { devices, classes: None };
        speeds.classify();
        speeds
    }

    /// Notes the latest record of a device.
    pub(crate) fn note(&mut self, record: &DeviceRecord) {
        let speed = advertised(record);
        if speed == self.devices.get(&record.device).map(|known| known.speed) {
            return;
        }

        match speed {
            Some(speed) => self.devices.insert(record.device, ClassifiedSpeed::unclassified(speed)),
            None => self.devices.remove(&record.device),
        };
        self.classify();
    }

    /// Assigns a class to every device, from the fastest to the slowest.
    fn classify(&mut self) {
        let mut fastest_first: Vec<_> = self.devices.values_mut().collect();
        fastest_first.sort_unstable_by_key(|device| Reverse(device.speed));

        let mut previous: Option<ClassifiedSpeed> = None;
        for device in &mut fastest_first {
            device.class = match previous {
                Some(previous) if joins_class_of(previous, device.speed) => previous.class,
                _ => device.speed,
            };
            previous = Some(**device);
        }

        self.classes = fastest_first.last().map(|slowest| ClassRange {
            slowest: slowest.class,
            median: fastest_first[fastest_first.len() / 2].class,
            fastest: fastest_first[0].class,
        });
    }

    /// The speed of a device's class. A device that advertises none counts as the median.
    pub(crate) fn class_of(&self, device: DeviceId) -> u32 {
        let Some(classes) = self.classes else { return SPEED_ORDINARY };
        self.devices.get(&device).map_or(classes.median, |known| known.class)
    }

    /// Whether any device advertises a speed.
    pub(crate) const fn are_advertised(&self) -> bool {
        self.classes.is_some()
    }

    /// Whether there is more than one class.
    pub(crate) fn differ(&self) -> bool {
        self.classes.is_some_and(|classes| classes.slowest < classes.fastest)
    }

    /// Whether the run time of a task depends on the device's class.
    pub(crate) fn matter_for(&self, spec: &TaskSpec) -> bool {
        self.differ() && spec.computes()
    }

    /// Whether any class is faster than this device's class.
    pub(crate) fn is_outclassed(&self, device: DeviceId) -> bool {
        self.classes.is_some_and(|classes| self.class_of(device) < classes.fastest)
    }

    /// The amount that is added to the score of a device, parts per million.
    pub(crate) fn bonus(&self, spec: &TaskSpec, device: DeviceId) -> u32 {
        let Some(ClassRange { slowest, fastest, .. }) = self.classes else { return 0 };
        if !self.matter_for(spec) {
            return 0;
        }

        // If the fastest class would exceed the maximum, all bonuses are scaled down in proportion.
        let own = unscaled_bonus(self.class_of(device), slowest);
        let highest = unscaled_bonus(fastest, slowest);
        (own * u64::from(BONUS_MAX) / highest.max(BONUS_MAX.into())) as u32
    }
}

/// Whether a device with this speed belongs to the class of the next faster device.
///
/// A class spans less than a factor of 1.5. It stretches to less than a factor of 2 while there is no gap of 10 %
/// between neighbours, so that its border does not separate identical machines.
const fn joins_class_of(faster: ClassifiedSpeed, speed: u32) -> bool {
    let has_gap = 10 * faster.speed >= 11 * speed;
    let is_within_one_and_a_half = 2 * faster.class < 3 * speed;
    is_within_one_and_a_half || (!has_gap && faster.class < 2 * speed)
}

/// [`BONUS_PER_DOUBLING`] for each doubling from `slowest` to `speed`.
fn unscaled_bonus(speed: u32, slowest: u32) -> u64 {
    u64::from(BONUS_PER_DOUBLING) * u64::from(log2_milli(speed) - log2_milli(slowest)) / 1_000
}

fn advertised(record: &DeviceRecord) -> Option<u32> {
    record.capacity.speed_permille.map(|speed| speed.clamp(*SPEED_RANGE.start(), *SPEED_RANGE.end()))
}

/// The binary logarithm in thousandths, linear between powers of two.
const fn log2_milli(speed: u32) -> u32 {
    let bits = speed.ilog2();
    // `speed >> bits` would be between 1 and 2; what it has above 1 is taken as the logarithm's fraction.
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
