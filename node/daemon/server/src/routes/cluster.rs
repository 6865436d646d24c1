//! The cluster and this node: members, status, health, invitation and shutdown.

use crate::route_table::RouteTable;
use crate::state::AppState;
use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use rc_node_engine::handle::NodeApi;
use rc_node_model::api::{ClusterView, PeerView};
use rc_node_model::problem::{ApiProblem, ErrorCode};
use rc_node_model::routes::{self, HandlerFingerprints, RestartDrainView, TicketView};
use serde_json::{Value, json};

pub(super) fn register<N: NodeApi>(table: &mut RouteTable<N>) {
    table.add(routes::INVITE, invite::<N>);
    table.add(routes::SHUTDOWN, shutdown::<N>);
    table.add(routes::RESTART, restart::<N>);
    table.add(routes::RESTART_DRAIN, drain::<N>);
    table.add(routes::RESTART_IDLE, drain_if_idle::<N>);
    table.add(routes::PEERS, peers::<N>);
    table.add(routes::FINGERPRINTS, fingerprints::<N>);
    table.add(routes::CLUSTER, status::<N>);
    table.add(routes::HEALTH, healthz::<N>);
    table.add(routes::READINESS, readyz::<N>);
}

pub(super) async fn peers<N: NodeApi>(State(app): State<AppState<N>>) -> Result<Json<Vec<PeerView>>, ApiProblem> {
    Ok(Json(app.devices().list_peers().await?))
}

async fn fingerprints<N: NodeApi>(State(app): State<AppState<N>>) -> Result<Json<HandlerFingerprints>, ApiProblem> {
    Ok(Json(app.devices().handler_fingerprints().await?))
}

pub(super) async fn status<N: NodeApi>(State(app): State<AppState<N>>) -> Result<Json<ClusterView>, ApiProblem> {
    Ok(Json(app.devices().cluster_status().await?))
}

pub(super) async fn invite<N: NodeApi>(State(app): State<AppState<N>>) -> Result<Json<TicketView>, ApiProblem> {
    Ok(Json(TicketView { ticket: app.membership().ticket().await? }))
}

pub(super) async fn shutdown<N: NodeApi>(State(app): State<AppState<N>>) -> (StatusCode, Json<Value>) {
    app.stop();
    (StatusCode::ACCEPTED, Json(json!({ "status": "stopping" })))
}

async fn restart<N: NodeApi>(State(app): State<AppState<N>>) -> Result<Json<Value>, ApiProblem> {
    let asked = app.restart().get().ok_or_else(cannot_restart)?;
    asked.store(true, std::sync::atomic::Ordering::Relaxed);
    app.stop();
    Ok(Json(json!({ "status": "restarting" })))
}

async fn drain<N: NodeApi>(State(app): State<AppState<N>>) -> Result<Json<RestartDrainView>, ApiProblem> {
    app.restart().get().ok_or_else(cannot_restart)?;
    let mut view = app.real_node()?.drain_for_restart().await?;
    view.running += app.unrepeatable_requests();
    Ok(Json(view))
}

async fn drain_if_idle<N: NodeApi>(State(app): State<AppState<N>>) -> Result<Json<RestartDrainView>, ApiProblem> {
    app.restart().get().ok_or_else(cannot_restart)?;
    let node = app.real_node()?;

    // Piped input may arrive for hours.
    let is_receiving = app.unrepeatable_requests() > 0;
    let mut view = if is_receiving { RestartDrainView::default() } else { node.drain_if_idle().await? };
    view.running += app.unrepeatable_requests().max(is_receiving.into());
    Ok(Json(view))
}

fn cannot_restart() -> ApiProblem {
    ApiProblem::new(ErrorCode::NoRoute, "this node cannot restart")
}

/// Reports that the process answers.
pub(super) async fn healthz<N: NodeApi>(_: State<AppState<N>>) -> Json<Value> {
    Json(json!({ "status": "ok" }))
}

/// Reports whether the node accepts tasks: its disk works and its driver answers.
pub(super) async fn readyz<N: NodeApi>(
    State(app): State<AppState<N>>,
) -> Result<(StatusCode, Json<Value>), ApiProblem> {
    let status = app.node().status().await?;
    let code = if status.storage_healthy { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
    let body = json!({ "ready": status.storage_healthy, "synced": status.synced });
    Ok((code, Json(body)))
}
