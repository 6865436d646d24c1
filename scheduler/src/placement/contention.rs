//! The tie-breaker among tasks of equal dynamic priority when resources are scarce: `0.4·cpu_demand/cpu_available +
//! 0.5·io_demand/io_bandwidth + 0.1·wait_s`, in parts per million, each term capped at one. The highest value goes
//! first: the largest demand is the hardest to place later.

use super::filter::Requirements;
use super::score::{PPM, share_ppm};
use crate::device::Capacity;
use crate::time::TimeSpan;

/// The CPU cores and bandwidth that a task asks for (`min_cpu_cores`, `bandwidth_mbps`); unset is zero.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct ResourceDemand {
    /// Cores, in thousandths.
    pub cpu_milli: u32,
    /// Kilobits per second.
    pub io_kbps: u64,
}

impl ResourceDemand {
    /// The demand of a task with these requirements.
    #[must_use]
    pub fn of(needs: &Requirements) -> Self {
        Self { cpu_milli: needs.min_cpu_cores_milli.unwrap_or(0), io_kbps: needs.bandwidth_kbps.unwrap_or(0) }
    }

    /// Whether nothing is asked for.
    #[must_use]
    pub const fn is_none(self) -> bool {
        self.cpu_milli == 0 && self.io_kbps == 0
    }
}

/// The CPU cores and bandwidth that are available.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct ResourceSupply {
    /// Idle cores, in thousandths.
    pub cpu_milli: u64,
    /// Kilobits per second.
    pub io_kbps: u64,
}

impl ResourceSupply {
    /// The supply of a device. Unknown values count as zero and are never guessed.
    #[must_use]
    pub fn of(capacity: &Capacity) -> Self {
        let cores = u64::from(capacity.cpu_cores_milli.unwrap_or(0));
        let idle = capacity.cpu_usage_ppm.map_or(0, |usage| PPM.saturating_sub(usage));
        Self { cpu_milli: cores * u64::from(idle) / u64::from(PPM), io_kbps: capacity.bandwidth_kbps.unwrap_or(0) }
    }

    /// The larger of each resource.
    #[must_use]
    pub fn max(self, other: Self) -> Self {
        Self { cpu_milli: self.cpu_milli.max(other.cpu_milli), io_kbps: self.io_kbps.max(other.io_kbps) }
    }
}

/// The terms, each from 0 to [`PPM`] and not yet weighted.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
pub struct ContentionTerms {
    /// The share of the idle CPU that the task asks for.
    pub cpu: u32,
    /// The share of the bandwidth.
    pub io: u32,
    /// The share of one second that the task has waited.
    pub wait: u32,
}

impl ContentionTerms {
    /// The weighted sum, rounded down: at most [`PPM`].
    #[must_use]
    pub const fn total(&self) -> u32 {
        let sum = 40 * self.cpu as u64 + 50 * self.io as u64 + 10 * self.wait as u64;
        let total = sum / 100;
        if total > PPM as u64 { PPM } else { total as u32 }
    }
}

/// The share of the supply that a task asks for. If the supply is zero, any demand counts as all of it.
#[must_use]
pub fn contention(demand: ResourceDemand, supply: ResourceSupply, wait: TimeSpan) -> ContentionTerms {
    let share = |part: u64, whole: u64| if part > 0 && whole == 0 { PPM } else { share_ppm(part, whole) };
    ContentionTerms {
        cpu: share(demand.cpu_milli.into(), supply.cpu_milli),
        io: share(demand.io_kbps, supply.io_kbps),
        // A microsecond is one part per million of a second, so the wait needs no conversion.
        wait: u32::try_from(wait.0).map_or(PPM, |micros| micros.min(PPM)),
    }
}
