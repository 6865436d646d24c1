//! The question for statistics, and its answer.

use super::tally::{GroupBy, PeriodCounts};
use rc_scheduler::DeviceId;
use std::collections::BTreeMap;
use std::time::Duration;

/// The parameters of a report.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StatsAsk {
    /// The length of the period, which ends now.
    pub period: Duration,
    /// How to group the rows.
    pub by: GroupBy,
}

/// The statistics of a period.
#[derive(Debug, Clone, Default)]
pub struct StatsReport {
    /// Start of the period, in milliseconds since 1970.
    pub from_wall_ms: u64,
    /// End of the period, in milliseconds since 1970.
    pub to_wall_ms: u64,
    /// How the rows are grouped.
    pub by: GroupBy,
    /// The counts.
    pub counts: PeriodCounts,
    /// Members that did not answer. Tasks that only they have a record of are not counted.
    pub silent: Vec<DeviceId>,
    /// Devices that had too many tasks to count in time; only their newest are counted.
    pub partial: Vec<DeviceId>,
    /// For each device that answered: the slot time that it had in the period, in milliseconds, i.e. its running time
    /// multiplied by its number of slots.
    pub slot_ms: BTreeMap<DeviceId, u64>,
}
