//! `/v1/notify`: the targets of notifications.

use crate::body;
use crate::route_table::RouteTable;
use crate::state::AppState;
use axum::Json;
use axum::body::Body;
use axum::extract::{Path, Query, State, rejection::QueryRejection};
use axum::http::HeaderMap;
use rc_node_engine::handle::NodeApi;
use rc_node_model::api::{NotifyTargetView, parse_json};
use rc_node_model::problem::ApiProblem;
use rc_node_model::routes::{self, MapCompletedQuery, NotifyTestQuery};

/// Several times the longest address.
const REQUEST_BYTES_MAX: u64 = 16 << 10;

pub(super) fn register<N: NodeApi>(table: &mut RouteTable<N>) {
    table.add(routes::NOTIFY_TARGETS, list::<N>);
    table.add(routes::ADD_NOTIFY_TARGET, add::<N>);
    table.add(routes::REMOVE_NOTIFY_TARGET, remove::<N>);
    table.add(routes::TEST_NOTIFY_TARGETS, test::<N>);
    table.add(routes::MAP_COMPLETED, map_completed::<N>);
}

async fn list<N: NodeApi>(State(app): State<AppState<N>>) -> Result<Json<Vec<NotifyTargetView>>, ApiProblem> {
    let node = app.notifying_node()?;
    Ok(Json(node.notifier().list_targets(node, &app.names().await).await?))
}

async fn add<N: NodeApi>(
    State(app): State<AppState<N>>,
    headers: HeaderMap,
    body: Body,
) -> Result<Json<NotifyTargetView>, ApiProblem> {
    let request = parse_json(&body::read(&headers, body, REQUEST_BYTES_MAX).await?)?;
    let node = app.notifying_node()?;
    Ok(Json(node.notifier().add_target(node, &app.names().await, request).await?))
}

async fn remove<N: NodeApi>(
    State(app): State<AppState<N>>,
    Path(name): Path<String>,
) -> Result<Json<NotifyTargetView>, ApiProblem> {
    let node = app.notifying_node()?;
    Ok(Json(node.notifier().remove_target(node, &app.names().await, &name).await?))
}

async fn test<N: NodeApi>(
    State(app): State<AppState<N>>,
    query: Result<Query<NotifyTestQuery>, QueryRejection>,
) -> Result<Json<Vec<NotifyTargetView>>, ApiProblem> {
    let name = query?.0.name;
    let node = app.notifying_node()?;
    Ok(Json(node.notifier().test_targets(node, &app.names().await, name.as_deref()).await?))
}

async fn map_completed<N: NodeApi>(
    State(app): State<AppState<N>>,
    query: Result<Query<MapCompletedQuery>, QueryRejection>,
) -> Result<Json<bool>, ApiProblem> {
    let label = query?.0.map;
    Ok(Json(app.notifying_node()?.notifier().map_completed(&label)))
}
