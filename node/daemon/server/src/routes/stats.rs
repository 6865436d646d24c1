//! `GET /v1/stats`: task statistics of a period.

use crate::route_table::RouteTable;
use crate::state::AppState;
use axum::Json;
use axum::extract::{Query, State, rejection::QueryRejection};
use rc_node_base::units::parse_duration;
use rc_node_engine::handle::NodeApi;
use rc_node_model::api::{InvalidRequest, StatsView};
use rc_node_model::problem::ApiProblem;
use rc_node_model::routes::{self, StatsQuery};
use rc_node_model::stats::report::StatsAsk;
use std::time::Duration;

const PERIOD_DEFAULT: Duration = Duration::from_secs(24 * 3_600);

pub(super) fn register<N: NodeApi>(table: &mut RouteTable<N>) {
    table.add(routes::STATS, stats::<N>);
}

pub(super) async fn stats<N: NodeApi>(
    State(app): State<AppState<N>>,
    query: Result<Query<StatsQuery>, QueryRejection>,
) -> Result<Json<StatsView>, ApiProblem> {
    let Query(query) = query?;
    let period = query.period.as_deref().map_or(Ok(PERIOD_DEFAULT), parse_duration);
    let period = period.map_err(|error| InvalidRequest::new("period", error.to_string()))?;
    if period.is_zero() {
        return Err(InvalidRequest::new("period", "must be 1ms to 365d").into());
    }
    let report = app.node().stats(StatsAsk { period, by: query.by.unwrap_or_default() }).await?;
    Ok(Json(StatsView::new(&report, &app.names().await)))
}
