//! The cluster and this node: members, status, health, invitation and shutdown.

use crate::route_table::RouteTable;
use crate::state::AppState;
use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use rc_node_engine::node::api::NodeApi;
use rc_node_engine::node::membership::MembershipRegistrar;
use rc_node_model::api::{ClusterView, PeerView, distinct};
use rc_node_model::member_role::MembershipRole;
use rc_node_model::problem::ApiProblem;
use rc_node_model::routes::{self, TicketView};
use serde_json::{Value, json};

pub(super) fn register<N: NodeApi>(table: &mut RouteTable<N>) {
    table.add(routes::INVITE, invite::<N>);
    table.add(routes::SHUTDOWN, shutdown::<N>);
    table.add(routes::PEERS, peers::<N>);
    table.add(routes::CLUSTER, status::<N>);
    table.add(routes::HEALTH, healthz::<N>);
    table.add(routes::READINESS, readyz::<N>);
}

pub(super) async fn peers<N: NodeApi>(State(app): State<AppState<N>>) -> Result<Json<Vec<PeerView>>, ApiProblem> {
    app.node().look().await;
    let peers = app.node().peers().await?;
    let mut views = PeerView::all(&peers);
    let roles = app.node().registrar().map(MembershipRegistrar::roles).unwrap_or_default();
    for (peer, view) in peers.iter().zip(&mut views) {
        let Some((role, by)) = roles.get(&peer.id) else { continue };
        view.set_membership(*role);
        view.let_in_by = by.map(|by| by.to_string());
    }
    Ok(Json(views))
}

pub(super) async fn status<N: NodeApi>(State(app): State<AppState<N>>) -> Result<Json<ClusterView>, ApiProblem> {
    let status = app.node().status().await?;
    // Not from the remembered names: whoever asks for the state may be waiting for a device to appear.
    let peers = app.node().peers().await?;
    let mut names = distinct(peers.iter().map(|peer| (peer.id, peer.name())));
    let distinct_name = names.remove(&status.id).filter(|shown| *shown != status.name);
    let view = ClusterView { distinct_name, ..status.into() };
    Ok(Json(match app.node().sandbox() {
        Some(sandbox) => view.with_sandbox(sandbox),
        None => view,
    }))
}

pub(super) async fn invite<N: NodeApi>(State(app): State<AppState<N>>) -> Result<Json<TicketView>, ApiProblem> {
    if let Some(invitations) = app.node().invitations()
        && app.node().registrar().is_some_and(MembershipRegistrar::is_certified)
    {
        // The secret alone lets nobody in, but an invitation does.
        let invited = invitations.invite(1, super::invitations::TIME_DEFAULT, MembershipRole::default(), None)?;
        return Ok(Json(TicketView { ticket: invited.ticket }));
    }
    Ok(Json(TicketView { ticket: app.node().invite().await? }))
}

pub(super) async fn shutdown<N: NodeApi>(State(app): State<AppState<N>>) -> (StatusCode, Json<Value>) {
    app.stop();
    (StatusCode::ACCEPTED, Json(json!({ "status": "stopping" })))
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
