//! This device's metrics for Prometheus: counted as things happen, formatted on request.
//!
//! Each event is counted by a single device, so that sums over all devices are correct: a task by the device that
//! accepted it, a lease by the one that granted it, an attempt by the one that ran it. Values are in base units, and no
//! label's values grow with the number of tasks.

mod counts;
mod text;

pub use counts::{DurationBuckets, MetricCounts};
pub use text::render;

use rc_node_model::reports::NodeStatus;
use rc_scheduler::DropCounters;
use std::collections::BTreeMap;

/// All values that are exported.
#[derive(Debug, Clone)]
pub struct MetricsReport {
    /// The counters.
    pub counts: MetricCounts,
    /// The state of the node.
    pub status: NodeStatus,
    /// Number of members by state, including this device.
    pub peers: BTreeMap<&'static str, u64>,
    /// Maximum number of tasks at once.
    pub slots: u32,
    /// Inputs that the scheduler core dropped.
    pub dropped: DropCounters,
    /// Frames and records that could not be decoded.
    pub bad_messages: u64,
    /// Spans that could not be sent to the collector.
    pub spans_dropped: u64,
    /// Alerts that were dropped.
    pub alerts_unsent: u64,
    /// Gossip messages: sent, received, dropped on this device.
    pub gossip: [u64; 3],
    /// Refused connections: from devices that are not members, and for other reasons.
    pub turned_away: [u64; 2],
}
