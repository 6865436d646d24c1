//! `POST /v1/name`: renames this device.

use crate::body::read_short;
use crate::route_table::RouteTable;
use crate::state::AppState;
use axum::Json;
use axum::body::Body;
use axum::extract::State;
use rc_node_engine::handle::NodeApi;
use rc_node_model::api::parse_json;
use rc_node_model::problem::ApiProblem;
use rc_node_model::routes::{self, DeviceNameView, RenameRequest};

pub(super) fn register<N: NodeApi>(table: &mut RouteTable<N>) {
    table.add(routes::RENAME, rename::<N>);
}

pub(super) async fn rename<N: NodeApi>(
    State(app): State<AppState<N>>,
    from: Body,
) -> Result<Json<DeviceNameView>, ApiProblem> {
    let RenameRequest { name } = parse_json(&read_short(from).await?)?;
    Ok(Json(app.devices().rename_device(&name).await?))
}
