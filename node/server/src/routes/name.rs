//! `POST /v1/name`: renames this device.

use super::policy::body;
use crate::route_table::RouteTable;
use crate::state::AppState;
use axum::Json;
use axum::body::Body;
use axum::extract::State;
use rc_node_device::name::read_name;
use rc_node_engine::node::api::NodeApi;
use rc_node_model::api::{InvalidRequest, parse_json};
use rc_node_model::problem::{ApiProblem, ErrorCode};
use rc_node_model::routes::{self, DeviceNameView, RenameRequest};
use std::time::Duration;

/// How often, and how many times, this device looks whether its own lists show the new name.
const LOOK_EVERY: Duration = Duration::from_millis(50);
const LOOKS_MAX: u32 = 60;

pub(super) fn register<N: NodeApi>(table: &mut RouteTable<N>) {
    table.add(routes::RENAME, rename::<N>);
}

pub(super) async fn rename<N: NodeApi>(
    State(app): State<AppState<N>>,
    from: Body,
) -> Result<Json<DeviceNameView>, ApiProblem> {
    let own = app.node().name().ok_or_else(|| ApiProblem::new(ErrorCode::NoRoute, "this node cannot be renamed"))?;
    let RenameRequest { name } = parse_json(&body(from).await?)?;
    let name = read_name(&name).map_err(|error| InvalidRequest::new("name", error.to_string()))?;
    let (saved, new) = (own.clone(), name.clone());
    let saved = tokio::task::spawn_blocking(move || saved.change(&new)).await.map_err(std::io::Error::other);
    saved.and_then(|saved| saved).map_err(|error| {
        let problem = ApiProblem::new(ErrorCode::Storage, format!("cannot save the name: {error}"));
        problem.hint("free some space on this device, and check that the node may write to its data directory")
    })?;
    // So that the next command here does not find the old name.
    for _ in 0..LOOKS_MAX {
        match app.node().peers().await {
            Ok(peers) if peers.iter().any(|peer| peer.me && peer.name() != name) => {
                tokio::time::sleep(LOOK_EVERY).await;
            }
            _ => break,
        }
    }
    app.forget_names().await;
    let (name_at_next_start, decided_by) = own.returns_to().unzip();
    Ok(Json(DeviceNameView { name, name_at_next_start, decided_by }))
}
