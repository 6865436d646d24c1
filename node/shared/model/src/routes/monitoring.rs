//! The routes for events, statistics, metrics and simulations.

#[cfg(test)]
use crate::api::SimulateRequest;
use crate::api::{BreakageView, EventView, SeriesView, SimulateView, StatsView, TroubleView};
use crate::endpoint::routes;
use crate::stats::tally::GroupBy;
use serde::{Deserialize, Serialize};

routes! {
    /// All that needs attention, the worst first.
    TROUBLES: Waiting = GET "/v1/troubles" (TroublesQuery) -> Vec<TroubleView>;
    /// Ends the alarms about the failed jobs and tasks with these whole ids, and returns their number.
    DISMISS_FAILURES: Owner = POST "/v1/troubles/dismiss" (; Vec<String>) -> usize;
    /// The schedules, services and secrets that a removal would break. Removes nothing.
    BREAKAGE: Waiting = GET "/v1/breakage" (BreakageQuery) -> Vec<BreakageView>;
    /// Recent values of this device's metrics.
    SERIES: Quick = GET "/v1/series" (SeriesQuery) -> SeriesView;
    /// This device's metrics, for Prometheus.
    METRICS: Quick = GET "/metrics" () -> String;
    /// The events of the cluster.
    EVENTS: Waiting = GET "/v1/events" (EventsQuery) -> EventView;
    /// Statistics of a period.
    STATS: Waiting = GET "/v1/stats" (StatsQuery) -> StatsView;
    /// Simulates adding or removing devices, and replays past tasks.
    SIMULATE: Waiting = POST "/v1/simulate" (; SimulateRequest) -> SimulateView;
}

/// The query of [`TROUBLES`].
#[derive(Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct TroublesQuery {
    /// The topics to check, separated by commas; by default all.
    pub topics: Option<String>,
    /// Lists the troubles that another one causes in its `effects`, and not on their own.
    pub grouped: Option<bool>,
}

/// The query of [`BREAKAGE`]: the things that would be removed.
#[derive(Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct BreakageQuery {
    /// The name or the id of a device.
    pub device: Option<String>,
    /// The name of a secret.
    pub secret: Option<String>,
    /// The devices that would still have that secret, separated by commas.
    pub kept_on: Option<String>,
    /// The entries of `with` that make up some software, separated by spaces.
    pub software: Option<String>,
    /// The name of a registered task type.
    pub task_type: Option<String>,
    /// The name of a service.
    pub service: Option<String>,
}

/// The query of [`EVENTS`].
#[derive(Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
#[expect(missing_docs, reason = "the names explain themselves")]
pub struct EventsQuery {
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "rc_node_base::switch::switch")]
    pub follow: Option<bool>,
    pub task: Option<String>,
    #[serde(rename = "type")]
    pub task_type: Option<String>,
    pub device: Option<String>,
    /// Event kinds, separated by commas.
    pub kind: Option<String>,
    /// Where to start, for clients that cannot set the header `Last-Event-ID`, which takes precedence.
    pub last_event_id: Option<String>,
}

/// The query of [`STATS`].
#[derive(Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
#[expect(missing_docs, reason = "the names explain themselves")]
pub struct StatsQuery {
    /// A duration, e.g. `24h`.
    pub period: Option<String>,
    pub by: Option<GroupBy>,
}

/// The query of [`SERIES`].
#[derive(Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct SeriesQuery {
    /// `1h` or `24h`.
    pub period: Option<String>,
}
