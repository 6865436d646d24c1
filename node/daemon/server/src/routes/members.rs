//! Decides who belongs to the cluster: `/v1/leave`, `/v1/certify`, and `/v1/peers/{device}/` with `forget`, `revoke`,
//! `approve` and `role`.

use crate::body::read_or_default;
use crate::route_table::RouteTable;
use crate::state::AppState;
use axum::Json;
use axum::body::Body;
use axum::extract::{Path, Query, State, rejection::QueryRejection};
use rc_node_engine::handle::NodeApi;
use rc_node_engine::membership::operations::MemberChange;
use rc_node_model::problem::ApiProblem;
use rc_node_model::reports::LeaveProgress;
use rc_node_model::routes::{self, CertifiedView, ForgottenDevice, LeaveQuery, MembershipUpdate};

pub(super) fn register<N: NodeApi>(table: &mut RouteTable<N>) {
    table.add(routes::CERTIFY, certify::<N>);
    table.add(routes::REVOKE, revoke::<N>);
    table.add(routes::APPROVE, approve::<N>);
    table.add(routes::SET_ROLE, role::<N>);
    table.add(routes::LEAVE, leave::<N>);
    table.add(routes::FORGET, forget::<N>);
}

pub(super) async fn forget<N: NodeApi>(
    State(app): State<AppState<N>>,
    Path(device): Path<String>,
) -> Result<Json<ForgottenDevice>, ApiProblem> {
    Ok(Json(app.membership().forget_device(&device).await?))
}

/// Begins to leave, and reports what is still missing. The client repeats this until nothing is, and then stops the
/// node.
pub(super) async fn leave<N: NodeApi>(
    State(app): State<AppState<N>>,
    query: Result<Query<LeaveQuery>, QueryRejection>,
) -> Result<Json<LeaveProgress>, ApiProblem> {
    let Query(LeaveQuery { force }) = query?;
    Ok(Json(app.node().leave(force).await?))
}

pub(super) async fn certify<N: NodeApi>(
    State(app): State<AppState<N>>,
    from: Body,
) -> Result<Json<CertifiedView>, ApiProblem> {
    Ok(Json(app.membership().certify(read_or_default(from).await?).await?))
}

pub(super) async fn revoke<N: NodeApi>(
    State(app): State<AppState<N>>,
    Path(device): Path<String>,
    from: Body,
) -> Result<Json<MembershipUpdate>, ApiProblem> {
    Ok(Json(app.membership().change_member(&device, MemberChange::Revoke, read_or_default(from).await?).await?))
}

pub(super) async fn approve<N: NodeApi>(
    State(app): State<AppState<N>>,
    Path(device): Path<String>,
    from: Body,
) -> Result<Json<MembershipUpdate>, ApiProblem> {
    Ok(Json(app.membership().change_member(&device, MemberChange::Approve, read_or_default(from).await?).await?))
}

pub(super) async fn role<N: NodeApi>(
    State(app): State<AppState<N>>,
    Path(device): Path<String>,
    from: Body,
) -> Result<Json<MembershipUpdate>, ApiProblem> {
    Ok(Json(app.membership().change_member(&device, MemberChange::SetRole, read_or_default(from).await?).await?))
}
