//! `/v1/volumes`: lists, moves, restores and removes volumes, and makes snapshots.

use crate::body;
use crate::route_table::RouteTable;
use crate::state::AppState;
use axum::Json;
use axum::body::Body;
use axum::extract::rejection::QueryRejection;
use axum::extract::{Path, Query, State};
use rc_node_engine::handle::NodeApi;
use rc_node_model::api::{VolumeView, parse_json};
use rc_node_model::problem::ApiProblem;
use rc_node_model::routes::{self, VolumeRemovalQuery};

type VolumeAnswer = Result<Json<VolumeView>, ApiProblem>;

pub(super) fn register<N: NodeApi>(table: &mut RouteTable<N>) {
    table.add(routes::VOLUMES, list::<N>);
    table.add(routes::VOLUME, show::<N>);
    table.add(routes::SNAPSHOT_VOLUME, snapshot::<N>);
    table.add(routes::MOVE_VOLUME, move_to::<N>);
    table.add(routes::RESTORE_VOLUME, restore::<N>);
    table.add(routes::REMOVE_VOLUME, remove::<N>);
}

async fn list<N: NodeApi>(State(app): State<AppState<N>>) -> Result<Json<Vec<VolumeView>>, ApiProblem> {
    Ok(Json(app.volumes().list_volumes().await?))
}

async fn show<N: NodeApi>(State(app): State<AppState<N>>, Path(name): Path<String>) -> VolumeAnswer {
    Ok(Json(app.volumes().show_volume(&name).await?))
}

async fn snapshot<N: NodeApi>(State(app): State<AppState<N>>, Path(name): Path<String>) -> VolumeAnswer {
    Ok(Json(app.volumes().snapshot_volume(&name).await?))
}

async fn move_to<N: NodeApi>(State(app): State<AppState<N>>, Path(name): Path<String>, body: Body) -> VolumeAnswer {
    let request = parse_json(&body::read_short(body).await?)?;
    Ok(Json(app.volumes().move_volume(&name, request).await?))
}

async fn restore<N: NodeApi>(State(app): State<AppState<N>>, Path(name): Path<String>, body: Body) -> VolumeAnswer {
    let request = parse_json(&body::read_short(body).await?)?;
    Ok(Json(app.volumes().restore_volume(&name, request).await?))
}

async fn remove<N: NodeApi>(
    State(app): State<AppState<N>>,
    Path(name): Path<String>,
    query: Result<Query<VolumeRemovalQuery>, QueryRejection>,
) -> VolumeAnswer {
    Ok(Json(app.volumes().remove_volume(&name, query?.0.snapshot).await?))
}
