//! The routes for events, statistics, metrics and simulations.

#[cfg(test)]
use crate::api::model::SimulateRequest;
use crate::api::model::{EventView, SeriesView, SimulateView, StatsView};
use crate::model::endpoint::routes;
use crate::observe::stats::GroupBy;
use serde::{Deserialize, Serialize};

routes! {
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

#[derive(Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct EventsQuery {
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "crate::base::switch::switch")]
    pub(crate) follow: Option<bool>,
    pub(crate) task: Option<String>,
    #[serde(rename = "type")]
    pub(crate) task_type: Option<String>,
    pub(crate) device: Option<String>,
    /// Event kinds, separated by commas.
    pub(crate) kind: Option<String>,
    /// Where to start, for clients that cannot set the header `Last-Event-ID`, which takes precedence.
    pub(crate) last_event_id: Option<String>,
}

#[derive(Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct StatsQuery {
    /// A duration, e.g. `24h`.
    pub(crate) period: Option<String>,
    pub(crate) by: Option<GroupBy>,
}

#[derive(Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct SeriesQuery {
    /// `1h` or `24h`.
    pub(crate) period: Option<String>,
}
