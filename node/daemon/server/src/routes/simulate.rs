//! `POST /v1/simulate`: simulates adding or removing devices, and replays past tasks.

use crate::body;
use crate::route_table::RouteTable;
use crate::state::AppState;
use axum::Json;
use axum::body::Body;
use axum::extract::State;
use axum::http::HeaderMap;
use rc_node_engine::handle::NodeApi;
use rc_node_model::api::{SimulateView, parse_json};
use rc_node_model::problem::ApiProblem;
use rc_node_model::routes;

/// Longest request in bytes.
const BYTES_MAX: u64 = 64 * 1024;

pub(super) fn register<N: NodeApi>(table: &mut RouteTable<N>) {
    table.add(routes::SIMULATE, simulate::<N>);
}

pub(super) async fn simulate<N: NodeApi>(
    State(app): State<AppState<N>>,
    headers: HeaderMap,
    body: Body,
) -> Result<Json<SimulateView>, ApiProblem> {
    let bytes = body::read(&headers, body, BYTES_MAX).await?;
    Ok(Json(app.forecast().simulate(parse_json(&bytes)?).await?))
}
