//! Task statistics of a period. A value without measurements is `null`, never a number.

use super::DeviceNames;
use crate::stats::histogram::SparseHistogram;
use crate::stats::report::StatsReport;
use crate::stats::tally::{GroupBy, TaskTally};
use rc_node_base::calendar::timestamp::rfc3339;
use rc_scheduler::DeviceId;
use serde::{Deserialize, Serialize};

/// 50th, 90th and 99th percentile, in seconds.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[expect(missing_docs, reason = "the names are those of the percentiles")]
pub struct PercentilesView {
    pub p50: f64,
    pub p90: f64,
    pub p99: f64,
}

/// Statistics of a group of tasks.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
#[expect(missing_docs, reason = "the field names are clear, and end with their unit")]
pub struct StatsRowView {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub device: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub device_id: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub task_type: Option<String>,
    /// Tasks that ended in the period.
    pub total: u64,
    pub completed: u64,
    pub failed: u64,
    pub timeout: u64,
    pub cancelled: u64,
    /// Completed tasks as a share of all except cancelled ones.
    pub success_rate: Option<f64>,
    pub mean_execution_seconds: Option<f64>,
    pub mean_delay_seconds: Option<f64>,
    pub mean_response_seconds: Option<f64>,
    /// From submission to the start of the attempt that counts.
    pub delay_seconds: Option<PercentilesView>,
    /// Duration of that attempt.
    pub execution_seconds: Option<PercentilesView>,
    /// Delay and execution together.
    pub response_seconds: Option<PercentilesView>,
    /// Share of the device's slot time in the period that was busy, since the device joined; by type, of the whole
    /// cluster's slot time.
    pub utilisation: Option<f64>,
}

/// The statistics of a period.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
#[expect(missing_docs, reason = "the names are those of the report")]
pub struct StatsView {
    pub period_seconds: f64,
    pub from: String,
    pub to: String,
    pub by: GroupBy,
    pub total: StatsRowView,
    /// The groups, largest first.
    pub rows: Vec<StatsRowView>,
    /// Devices that did not answer; tasks that only they have a record of are not counted.
    pub silent: Vec<String>,
    /// Devices with too many tasks to count in time; only their newest are counted.
    pub partial: Vec<String>,
}

fn percentiles(histogram: &SparseHistogram) -> Option<PercentilesView> {
    let at = |percent| histogram.percentile(percent).map(|us| us as f64 / 1e6);
    Some(PercentilesView { p50: at(50)?, p90: at(90)?, p99: at(99)? })
}

fn share(part: f64, whole: f64) -> Option<f64> {
    // More than six digits would suggest a precision that the measurements do not have.
    (whole > 0.0).then(|| (part / whole * 1e6).round() / 1e6)
}

impl StatsRowView {
    fn new(tally: &TaskTally, slot_ms: f64) -> Self {
        let mean = |histogram: &SparseHistogram, sum: u64| share(sum as f64 / 1e6, histogram.count() as f64);
        let [delay, run, response] = tally.sums;
        let tried = tally.ended().saturating_sub(tally.cancelled);
        Self {
            total: tally.ended(),
            completed: tally.completed,
            failed: tally.failed,
            timeout: tally.timeout,
            cancelled: tally.cancelled,
            success_rate: share(tally.completed as f64, tried as f64),
            mean_execution_seconds: mean(&tally.run, run),
            mean_delay_seconds: mean(&tally.delay, delay),
            mean_response_seconds: mean(&tally.response, response),
            delay_seconds: percentiles(&tally.delay),
            execution_seconds: percentiles(&tally.run),
            response_seconds: percentiles(&tally.response),
            // A device's number of slots, or the time that it has run, may have been greater before.
            utilisation: share((tally.busy_ms as f64).min(slot_ms), slot_ms),
            ..Self::default()
        }
    }
}

impl StatsView {
    /// Converts a report, with the devices' names.
    #[must_use]
    pub fn new(report: &StatsReport, names: &dyn DeviceNames) -> Self {
        let period_ms = report.to_wall_ms.saturating_sub(report.from_wall_ms) as f64;
        let all_ms = report.slot_ms.values().sum::<u64>() as f64;
        let row = |(key, tally): (&String, &TaskTally)| match report.by {
            GroupBy::Type => StatsRowView { task_type: Some(key.clone()), ..StatsRowView::new(tally, all_ms) },
            GroupBy::Device => {
                let id = key.parse::<DeviceId>().ok();
                let slot_ms = id.and_then(|id| report.slot_ms.get(&id)).copied().unwrap_or(0);
                StatsRowView {
                    device: Some(id.map_or_else(|| key.clone(), |id| names.name(id))),
                    device_id: id.map(|id| id.to_string()),
                    ..StatsRowView::new(tally, slot_ms as f64)
                }
            }
        };

        let mut rows: Vec<_> = report.counts.by.iter().map(row).collect();
        rows.sort_by_key(|row| std::cmp::Reverse(row.total));
        let named = |devices: &[DeviceId]| devices.iter().map(|device| names.name(*device)).collect();
        Self {
            period_seconds: period_ms / 1e3,
            from: rfc3339(report.from_wall_ms),
            to: rfc3339(report.to_wall_ms),
            by: report.by,
            total: StatsRowView::new(&report.counts.all, all_ms),
            rows,
            silent: named(&report.silent),
            partial: named(&report.partial),
        }
    }
}
