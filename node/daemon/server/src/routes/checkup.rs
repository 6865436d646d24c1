//! `GET /v1/checkup`: how the other devices see this one, for `rc-node doctor`. `GET /v1/nearby`: nodes to join.

use crate::route_table::RouteTable;
use crate::state::AppState;
use axum::Json;
use axum::extract::State;
use rc_node_engine::handle::NodeApi;
use rc_node_model::problem::ApiProblem;
use rc_node_model::routes::{self, CheckupView, NearbyView};

pub(super) fn register<N: NodeApi>(table: &mut RouteTable<N>) {
    table.add(routes::CHECKUP, show::<N>);
    table.add(routes::NEARBY, nearby::<N>);
}

pub(super) async fn show<N: NodeApi>(State(app): State<AppState<N>>) -> Result<Json<CheckupView>, ApiProblem> {
    Ok(Json(app.devices().check_up().await?))
}

async fn nearby<N: NodeApi>(State(app): State<AppState<N>>) -> Result<Json<NearbyView>, ApiProblem> {
    Ok(Json(app.real_node()?.checkup().nearby().await))
}
