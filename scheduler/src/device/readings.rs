//! The readings of a device's sensors: the part of its record that changes by itself (rule 19c).

use super::Capacity;
use crate::placement::PPM;
use alloc::collections::BTreeSet;

/// Readings count as better if they differ by more than one of so many parts of the whole. An idle device would
/// otherwise go on finding slightly better ones.
const STEPS: u64 = 25;

/// The values that the sensors of a device show. `None` is unknown.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) struct DeviceReadings {
    cpu_usage_ppm: Option<u32>,
    load_milli: Option<u32>,
    memory_available_bytes: Option<u64>,
    storage_available_bytes: Option<u64>,
    battery_ppm: Option<u32>,
    temperature_milli_c: Option<i32>,
    receive_rate: Option<u64>,
    /// See [`blobs_fingerprint`].
    blobs: u32,
}

impl DeviceReadings {
    /// The readings in a capacity.
    pub(super) fn of(capacity: &Capacity) -> Self {
        Self {
            cpu_usage_ppm: capacity.cpu_usage_ppm,
            load_milli: capacity.load_milli,
            memory_available_bytes: capacity.memory_available_bytes,
            storage_available_bytes: capacity.storage_available_bytes,
            battery_ppm: capacity.battery_ppm,
            temperature_milli_c: capacity.temperature_milli_c,
            receive_rate: capacity.receive_rate,
            blobs: blobs_fingerprint(capacity),
        }
    }

    /// A capacity without its readings.
    pub(super) fn removed_from(capacity: &Capacity) -> Capacity {
        let mut rest = capacity.clone();
        rest.notes.remove(crate::reservation::RESERVED_NOTE);
        rest.notes.retain(|key, _| !key.starts_with(crate::suspension::ATTEMPT_NOTE_PREFIX));
        Capacity {
            cpu_usage_ppm: None,
            load_milli: None,
            memory_available_bytes: None,
            storage_available_bytes: None,
            battery_ppm: None,
            temperature_milli_c: None,
            receive_rate: None,
            blobs: BTreeSet::new(),
            ..rest
        }
    }

    /// Whether a device has clearly more of something that placement looks at than these readings say.
    pub(super) fn underrate(&self, capacity: &Capacity) -> bool {
        let idle = |usage: Option<u32>| usage.map(|usage| u64::from(PPM.saturating_sub(usage)));
        let is_more = |is: Option<u64>, was: Option<u64>, total: Option<u64>| {
            is > was.map(|was| was.saturating_add(total.unwrap_or(0) / STEPS))
        };
        is_more(idle(capacity.cpu_usage_ppm), idle(self.cpu_usage_ppm), Some(PPM.into()))
            || is_more(capacity.memory_available_bytes, self.memory_available_bytes, capacity.memory_total_bytes)
            || is_more(capacity.storage_available_bytes, self.storage_available_bytes, capacity.storage_total_bytes)
            || !capacity.blobs.is_empty() && blobs_fingerprint(capacity) != self.blobs
    }
}

/// Stands for the blobs that a device lists, so that no copy of the list is kept for each peer.
fn blobs_fingerprint(capacity: &Capacity) -> u32 {
    capacity.blobs.iter().copied().fold(0, u32::wrapping_add)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clearly_more_of_anything_that_tasks_need_is_better_and_unknown_is_worst() {
        let with = |cpu, memory, storage| Capacity {
            cpu_usage_ppm: cpu,
            memory_available_bytes: Some(memory),
            memory_total_bytes: Some(100),
            storage_available_bytes: Some(storage),
            storage_total_bytes: Some(1_000),
            ..Capacity::default()
        };
        let known = with(Some(500_000), 50, 500);
        for better in [with(Some(450_000), 50, 500), with(Some(500_000), 55, 500), with(Some(500_000), 50, 550)] {
            assert!(
                DeviceReadings::of(&known).underrate(&better) && !DeviceReadings::of(&better).underrate(&known),
                "{better:?}"
            );
        }
        assert!(DeviceReadings::of(&with(None, 50, 500)).underrate(&known));
        let hardly = Capacity { load_milli: Some(0), battery_ppm: Some(PPM), ..with(Some(460_000), 54, 540) };
        assert!(!DeviceReadings::of(&known).underrate(&hardly));
        let stocked = Capacity { blobs: [7].into(), receive_rate: Some(1), ..known.clone() };
        assert!(DeviceReadings::of(&known).underrate(&stocked) && !DeviceReadings::of(&stocked).underrate(&stocked));
        assert_eq!(DeviceReadings::removed_from(&stocked), DeviceReadings::removed_from(&known), "no news for all");
    }
}
