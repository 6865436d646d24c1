//! `/v1/permissions`: reads and changes what tasks may do on this device.

use crate::body::read_short;
use crate::route_table::RouteTable;
use crate::state::AppState;
use axum::Json;
use axum::body::Body;
use axum::extract::State;
use rc_node_engine::handle::NodeApi;
use rc_node_model::api::parse_json;
use rc_node_model::problem::ApiProblem;
use rc_node_model::routes::{self, DevicePermissions};

pub(super) fn register<N: NodeApi>(table: &mut RouteTable<N>) {
    table.add(routes::PERMISSIONS, show::<N>);
    table.add(routes::SET_PERMISSIONS, replace::<N>);
}

async fn show<N: NodeApi>(State(app): State<AppState<N>>) -> Result<Json<DevicePermissions>, ApiProblem> {
    Ok(Json(app.real_node()?.permissions().await))
}

async fn replace<N: NodeApi>(app: State<AppState<N>>, from: Body) -> Result<Json<DevicePermissions>, ApiProblem> {
    app.real_node()?.set_permissions(parse_json(&read_short(from).await?)?).await?;
    show(app).await
}
