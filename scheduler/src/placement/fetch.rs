//! Estimates how long a device would take to fetch the data of a task that it lacks, and how much score that costs
//! (rule 22d). Knows nothing about how the caller learned which device has what.
//!
//! A *warm* process keeps running between tasks. It counts like data that only the devices with that process have, and
//! a task names it by a *key*.

use crate::device::{Capacity, DeviceRecord};
use crate::id::DeviceId;
use crate::task::{BlobSizes, TaskData};
use crate::time::TimeSpan;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;

/// The rate that is assumed for a link while no device has measured one, bytes per second. It matches a poor Wi-Fi.
const RATE_ASSUMED: u64 = 5_000_000;
const BYTES_PER_KILOBIT: u64 = 125;
/// The cost of the transfer time in microseconds.
const TIME_COST: CostCurve = CostCurve { max_ppm: 500_000, half_at: 10_000_000 };
/// The cost of the transferred bytes. Bytes occupy the shared Wi-Fi and wear out flash however fast they move. Without
/// this cost, the noise in CPU readings would decide the placement on a fast link.
const BYTES_COST: CostCurve = CostCurve { max_ppm: 250_000, half_at: 25_000_000 };
/// The cost of starting a process that is already warm on another device, parts per million. It is high because that
/// device looks busy right after it has loaded a model.
const COLD_COST: u32 = 500_000;

/// A cost that grows with a value and approaches a maximum.
#[derive(Clone, Copy)]
struct CostCurve {
    /// The maximum, parts per million.
    max_ppm: u32,
    /// The value that costs half of the maximum.
    half_at: u64,
}

impl CostCurve {
    fn cost_of(self, value: u64) -> u32 {
        let value = u128::from(value);
        (u128::from(self.max_ppm) * value / (value + u128::from(self.half_at))) as u32
    }
}

/// Devices that a task prefers. The task carries a key for them in place of the key of a warm process, and they count
/// as having that process.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum PreferredDevices<'a> {
    /// One device.
    Device(DeviceId),
    /// The devices with this platform and this architecture.
    Platform(&'a str, &'a str),
}

impl PreferredDevices<'_> {
    /// The key that the task carries in place of the key of a warm process.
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
        let cold_cost = if self.is_cold { COLD_COST } else { 0 };
        TIME_COST.cost_of(self.time.0) + BYTES_COST.cost_of(self.bytes) + cold_cost
    }
}

/// The estimates for one task, for each device that lacks something. Empty for a task without large data.
#[derive(Clone, Debug, Default)]
pub(crate) struct FetchEstimates(BTreeMap<DeviceId, FetchEstimate>);

impl FetchEstimates {
    /// Makes an estimate for each of `devices`, which must be online. `has` says whether a device has the blob with
    /// this short hash, or the warm process with this key.
    pub(crate) fn of_task(
        data: &TaskData,
        devices: &[&DeviceRecord],
        has: impl Fn(&DeviceRecord, u32) -> bool,
    ) -> Self {
        let mut estimates = Self::of_blobs(&data.blobs, devices, &has);

        let is_warm = |record: &DeviceRecord, key| has(record, key) || PreferredDevices::keys_of(record).contains(&key);
        if let Some(key) = data.warm
            && devices.iter().any(|record| is_warm(record, key))
        {
            for record in devices.iter().filter(|record| !is_warm(record, key)) {
                estimates.0.entry(record.device).or_default().is_cold = true;
            }
        }
        estimates
    }

    fn of_blobs(data: &BlobSizes, devices: &[&DeviceRecord], has: impl Fn(&DeviceRecord, u32) -> bool) -> Self {
        // A device that has not measured its rate gets the median. If it counted as slow, it would never get the chance
        // to measure.
        let default_rate = median_rate(devices);

        let mut estimates: BTreeMap<DeviceId, FetchEstimate> = BTreeMap::new();
        for (blob, bytes) in data {
            let sources = devices.iter().filter(|record| has(record, *blob));
            // The fastest device that has the blob sends it. If none is known, only the receiver's link limits the
            // rate.
            let source_rate = sources.map(|record| send_rate(&record.capacity, default_rate)).max().unwrap_or(u64::MAX);

            for record in devices.iter().filter(|record| !has(record, *blob)) {
                let rate = link_rate(&record.capacity, default_rate).min(source_rate).max(1);
                let micros = u64::try_from(u128::from(*bytes) * 1_000_000 / u128::from(rate)).unwrap_or(u64::MAX);
                let estimate = estimates.entry(record.device).or_default();
                estimate.bytes = estimate.bytes.saturating_add(*bytes);
                estimate.time.0 = estimate.time.0.saturating_add(micros);
            }
        }
        Self(estimates)
    }

    /// The estimate of a device; `None` if it lacks nothing.
    pub(crate) fn of(&self, device: DeviceId) -> Option<FetchEstimate> {
        self.0.get(&device).copied()
    }

    /// The time that a device would take. It is capped at a day, so that an absurd rate cannot cause an overflow.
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

/// The median of the rates that the devices have measured, bytes per second.
fn median_rate(devices: &[&DeviceRecord]) -> u64 {
    let mut measured: Vec<_> = devices.iter().filter_map(|record| record.capacity.receive_rate).collect();
    measured.sort_unstable();
    measured.get(measured.len() / 2).copied().unwrap_or(RATE_ASSUMED)
}

/// The rate of a device's link, bytes per second: as measured, else as advertised, else `default_rate`.
fn link_rate(capacity: &Capacity, default_rate: u64) -> u64 {
    let advertised = capacity.bandwidth_kbps.map(|kbps| kbps.saturating_mul(BYTES_PER_KILOBIT));
    capacity.receive_rate.or(advertised).unwrap_or(default_rate)
}

/// The rate at which a device sends, bytes per second: the rate of its link, capped by its upload limit.
fn send_rate(capacity: &Capacity, default_rate: u64) -> u64 {
    link_rate(capacity, default_rate).min(capacity.upload_rate_max.unwrap_or(u64::MAX))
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
