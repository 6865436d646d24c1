//! Estimates how long a device would take to fetch the data of a task that it lacks, and how much score that costs
//! (rule 22d). Knows nothing about how the caller learned which device has what.

use crate::device::{Capacity, DeviceRecord};
use crate::id::DeviceId;
use crate::task::{BlobSizes, TaskData};
use crate::time::TimeSpan;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;

/// Bytes a second that stand in for the rate of a link while no device has measured one: a poor Wi-Fi.
const RATE_ASSUMED: u64 = 5_000_000;
/// The highest cost of the time, parts per million, and the microseconds that cost half of it.
const TIME_COST: (u32, u64) = (500_000, 10_000_000);
/// The highest cost of the bytes, and the bytes that cost half of it. Bytes use the shared air and wear flash however
/// fast they move, and without this cost the noise of CPU readings would decide on a fast link.
const BYTES_COST: (u32, u64) = (250_000, 25_000_000);
/// The cost of starting a process that another device has warm. That one looks busy right after it has loaded a model.
const COLD_COST: u32 = 500_000;

/// Devices that a task prefers as if they had its warm process. Older coordinators know no device with such a key.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum PreferredDevices<'a> {
    /// One device.
    Device(DeviceId),
    /// The devices with this platform and this architecture.
    Platform(&'a str, &'a str),
}

impl PreferredDevices<'_> {
    /// The key in place of that of a warm process.
    #[must_use]
    pub fn key(self) -> u32 {
        let mut hasher = blake3::Hasher::new();
        match self {
            Self::Device(device) => hasher.update(&device.0),
            Self::Platform(platform, arch) => hasher.update(platform.as_bytes()).update(b"/").update(arch.as_bytes()),
        };
        crate::BlobHash(*hasher.finalize().as_bytes()).short()
    }

    fn keys_of(DeviceRecord { device, capacity, .. }: &DeviceRecord) -> [u32; 2] {
        [Self::Device(*device).key(), PreferredDevices::Platform(&capacity.platform, &capacity.arch).key()]
    }
}

/// The data that a device would have to fetch before it can start a task.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct FetchEstimate {
    /// The bytes that it lacks.
    pub bytes: u64,
    /// The time that they would take.
    pub time: TimeSpan,
    /// It would start a process that another device has warm.
    pub is_cold: bool,
}

impl FetchEstimate {
    /// The amount that is subtracted from the device's score, parts per million: less than 750 000 for data.
    #[must_use]
    pub fn cost(&self) -> u32 {
        let part = |(most, half): (u32, u64), value: u64| {
            (u128::from(most) * u128::from(value) / (u128::from(value) + u128::from(half))) as u32
        };
        part(TIME_COST, self.time.0) + part(BYTES_COST, self.bytes) + if self.is_cold { COLD_COST } else { 0 }
    }
}

/// The estimates for one task, of the devices that lack something. Empty for a task without large data.
#[derive(Clone, Debug, Default)]
pub(crate) struct FetchEstimates(BTreeMap<DeviceId, FetchEstimate>);

impl FetchEstimates {
    /// Estimates for each of the devices, which are online. `has` says whether a device has a blob.
    pub(crate) fn of_task(
        data: &TaskData,
        devices: &[&DeviceRecord],
        has: impl Fn(&DeviceRecord, u32) -> bool,
    ) -> Self {
        let mut all = Self::of_blobs(&data.blobs, devices, &has);
        let has = |record: &DeviceRecord, key| has(record, key) || PreferredDevices::keys_of(record).contains(&key);
        if let Some(warm) = data.warm.filter(|warm| devices.iter().any(|record| has(record, *warm))) {
            for record in devices.iter().filter(|record| !has(record, warm)) {
                all.0.entry(record.device).or_default().is_cold = true;
            }
        }
        all
    }

    fn of_blobs(data: &BlobSizes, devices: &[&DeviceRecord], has: impl Fn(&DeviceRecord, u32) -> bool) -> Self {
        // A device that has not measured counts as ordinary. As a slow one it would never get the chance to measure.
        let mut measured: Vec<_> = devices.iter().filter_map(|record| record.capacity.receive_rate).collect();
        measured.sort_unstable();
        let usual = measured.get(measured.len() / 2).copied().unwrap_or(RATE_ASSUMED);
        let link =
            |of: &Capacity| of.receive_rate.or(of.bandwidth_kbps.map(|kbps| kbps.saturating_mul(125))).unwrap_or(usual);
        let sends = |of: &Capacity| link(of).min(of.upload_rate_max.unwrap_or(u64::MAX));
        let mut all: BTreeMap<DeviceId, FetchEstimate> = BTreeMap::new();
        for (blob, bytes) in data {
            let sources = devices.iter().filter(|record| has(record, *blob));
            let source = sources.map(|record| sends(&record.capacity)).max().unwrap_or(u64::MAX);
            for record in devices.iter().filter(|record| !has(record, *blob)) {
                let rate = link(&record.capacity).min(source).max(1);
                let micros = u64::try_from(u128::from(*bytes) * 1_000_000 / u128::from(rate)).unwrap_or(u64::MAX);
                let sum = all.entry(record.device).or_default();
                sum.bytes = sum.bytes.saturating_add(*bytes);
                sum.time.0 = sum.time.0.saturating_add(micros);
            }
        }
        Self(all)
    }

    /// The estimate of a device; `None` if it lacks nothing.
    pub(crate) fn of(&self, device: DeviceId) -> Option<FetchEstimate> {
        self.0.get(&device).copied()
    }

    /// The time that a device would take. It has a limit, so that an absurd rate overflows nothing.
    pub(crate) fn time(&self, device: DeviceId) -> TimeSpan {
        self.of(device).unwrap_or_default().time.min(TimeSpan::from_secs(24 * 3_600))
    }

    /// The amount that is subtracted from the score of a device.
    pub(crate) fn cost(&self, device: DeviceId) -> u32 {
        self.of(device).map_or(0, |fetch| fetch.cost())
    }

    /// Whether no device would fetch anything.
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MB: u64 = 1_000_000;

    /// The seconds that each device would take for a gigabyte that the first one has.
    fn seconds(capacities: &[Capacity]) -> Vec<u64> {
        let record = |(n, capacity): (u8, &Capacity)| DeviceRecord {
            device: DeviceId([n; 16]),
            capacity: capacity.clone(),
            ..DeviceRecord::default()
        };
        let records: Vec<_> = (0..).zip(capacities).map(record).collect();
        let has = |record: &DeviceRecord, _| record.device == DeviceId([0; 16]);
        let all = FetchEstimates::of_blobs(&[(7, 1_000 * MB)].into(), &Vec::from_iter(&records), has);
        records.iter().map(|record| all.of(record.device).unwrap_or_default().time.as_ms() / 1_000).collect()
    }

    #[test]
    fn a_device_or_a_platform_is_preferred_while_it_is_there() {
        let records = [(0, "linux"), (1, "linux"), (2, "macos")].map(|(n, platform)| DeviceRecord {
            device: DeviceId([n; 16]),
            capacity: Capacity { platform: platform.into(), arch: "aarch64".into(), ..Capacity::default() },
            ..DeviceRecord::default()
        });
        let avoided = |preferred: PreferredDevices<'_>| {
            let data = TaskData { warm: Some(preferred.key()), blobs: BlobSizes::new(), results: Default::default() };
            let all = FetchEstimates::of_task(&data, &records.each_ref(), |_, _| false);
            records.each_ref().map(|record| all.cost(record.device) > 0)
        };
        assert_eq!(avoided(PreferredDevices::Device(DeviceId([1; 16]))), [true, false, true]);
        assert_eq!(avoided(PreferredDevices::Platform("linux", "aarch64")), [false, false, true]);
        assert_eq!(avoided(PreferredDevices::Platform("linux", "x86_64")), [false; 3]);
    }

    #[test]
    fn the_slower_end_decides_and_an_unknown_rate_is_that_of_the_others() {
        let at = |rate: u64| Capacity { receive_rate: Some(rate * MB), ..Capacity::default() };
        let old = Capacity::default;
        assert_eq!(seconds(&[at(100), at(100), at(2), old()]), [0, 10, 500, 10]);
        assert_eq!(seconds(&[at(2), at(100), at(1)]), [0, 500, 1_000]);
        assert_eq!(seconds(&[Capacity { upload_rate_max: Some(MB), ..at(100) }, at(100)]), [0, 1_000]);
        assert_eq!(seconds(&[old(), old(), Capacity { bandwidth_kbps: Some(8_000), ..old() }]), [0, 200, 1_000]);
        assert_eq!(seconds(&[at(0), at(0)]), [0, 1_000 * MB], "an absurd rate");
    }

    #[test]
    fn the_cost_grows_with_bytes_and_time_and_is_bounded() {
        let cost = |bytes, seconds| FetchEstimate { bytes, time: TimeSpan::from_secs(seconds), is_cold: false }.cost();
        let costs = [cost(0, 0), cost(100 * MB, 0), cost(1_000 * MB, 10), cost(1_000 * MB, 200)];
        assert_eq!(costs, [0, 200_000, 493_902, 720_092]);
        assert!(FetchEstimate { bytes: u64::MAX, time: TimeSpan(u64::MAX), is_cold: false }.cost() < 750_000);
    }
}
