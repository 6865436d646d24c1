//! `POST /v1/handlers`: offers the task types of a worker program for as long as it is connected.

use crate::body;
use crate::route_table::RouteTable;
use crate::state::AppState;
use axum::body::Body;
use axum::extract::State;
use axum::http::HeaderMap;
use axum::response::Response;
use rc_node_engine::handle::NodeApi;
use rc_node_model::api::parse_json;
use rc_node_model::problem::ApiProblem;
use rc_node_model::routes;

/// Enough for a thousand handlers, each with the search path of a Python program.
const OFFER_BYTES_MAX: u64 = 4 << 20;

pub(super) fn register<N: NodeApi>(table: &mut RouteTable<N>) {
    table.add(routes::OFFER_HANDLERS, offer::<N>);
}

async fn offer<N: NodeApi>(
    State(app): State<AppState<N>>,
    headers: HeaderMap,
    body: Body,
) -> Result<Response, ApiProblem> {
    let offer = parse_json(&body::read(&headers, body, OFFER_BYTES_MAX).await?)?;
    let guard = app.real_node()?.offer_handlers(offer).await?;
    Ok(super::open_until_closed(guard))
}
