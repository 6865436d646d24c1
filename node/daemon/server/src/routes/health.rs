//! `/v1/troubles` and `/v1/breakage`: all that needs attention, now and after a removal.

use crate::body;
use crate::route_table::RouteTable;
use crate::state::AppState;
use axum::Json;
use axum::body::Body;
use axum::extract::rejection::QueryRejection;
use axum::extract::{Query, State};
use axum::http::HeaderMap;
use rc_node_engine::handle::NodeApi;
use rc_node_model::api::{BreakageView, TroubleView, parse_json};
use rc_node_model::problem::ApiProblem;
use rc_node_model::routes::{self, BreakageQuery, TroublesQuery};

pub(super) fn register<N: NodeApi>(table: &mut RouteTable<N>) {
    table.add(routes::TROUBLES, troubles::<N>);
    table.add(routes::DISMISS_FAILURES, dismiss::<N>);
    table.add(routes::BREAKAGE, breakage::<N>);
}

async fn troubles<N: NodeApi>(
    State(app): State<AppState<N>>,
    query: Result<Query<TroublesQuery>, QueryRejection>,
) -> Result<Json<Vec<TroubleView>>, ApiProblem> {
    Ok(Json(app.health().list_troubles(&query?.0).await?))
}

async fn dismiss<N: NodeApi>(
    State(app): State<AppState<N>>,
    headers: HeaderMap,
    body: Body,
) -> Result<Json<usize>, ApiProblem> {
    let ids = parse_json(&body::read(&headers, body, app.payload_bytes_max()).await?)?;
    Ok(Json(app.health().dismiss_failures(&ids).await?))
}

async fn breakage<N: NodeApi>(
    State(app): State<AppState<N>>,
    query: Result<Query<BreakageQuery>, QueryRejection>,
) -> Result<Json<Vec<BreakageView>>, ApiProblem> {
    Ok(Json(app.membership().breakage(&query?.0).await?))
}
