//! `/v1/stores`: lists the blobs of all devices, and frees space on them.

use crate::body;
use crate::route_table::RouteTable;
use crate::state::AppState;
use axum::Json;
use axum::body::Body;
use axum::extract::{Query, State, rejection::QueryRejection};
use axum::http::HeaderMap;
use rc_node_engine::handle::NodeApi;
use rc_node_model::api::{RemoveRequest, RemovedView, StoresView, parse_json};
use rc_node_model::problem::{ApiProblem, ErrorCode};
use rc_node_model::routes::{self, PruneQuery, StoresQuery};

pub(super) fn register<N: NodeApi>(table: &mut RouteTable<N>) {
    table.add(routes::STORES, list::<N>);
    table.add(routes::PRUNE_STORES, prune::<N>);
    table.add(routes::FREE_DISK, free_disk::<N>);
    table.add(routes::REMOVE_FILES, remove::<N>);
}

async fn list<N: NodeApi>(
    State(app): State<AppState<N>>,
    query: Result<Query<StoresQuery>, QueryRejection>,
) -> Result<Json<StoresView>, ApiProblem> {
    Ok(Json(app.stores().list_stores(query?.0).await?))
}

async fn prune<N: NodeApi>(
    State(app): State<AppState<N>>,
    query: Result<Query<PruneQuery>, QueryRejection>,
) -> Result<Json<StoresView>, ApiProblem> {
    Ok(Json(app.stores().prune_stores(query?.0).await?))
}

async fn free_disk<N: NodeApi>(
    State(app): State<AppState<N>>,
    query: Result<Query<routes::FreeDiskQuery>, QueryRejection>,
) -> Result<Json<()>, ApiProblem> {
    app.examine().drop_caches(query?.bytes).await;
    Ok(Json(()))
}

async fn remove<N: NodeApi>(
    State(app): State<AppState<N>>,
    headers: HeaderMap,
    body: Body,
) -> Result<Json<RemovedView>, ApiProblem> {
    let request: RemoveRequest = parse_json(&body::read(&headers, body, app.payload_bytes_max()).await?)?;
    // It goes on if the client does not wait for a slow device.
    let removal = tokio::spawn(async move { app.stores().remove_files(&request.ids).await });
    Ok(Json(removal.await.map_err(|error| ApiProblem::new(ErrorCode::Stopping, error.to_string()))??))
}
