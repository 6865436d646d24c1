//! `/v1/invitations`: three words that let other devices join the cluster.

use crate::body::read_or_default;
use crate::route_table::RouteTable;
use crate::state::AppState;
use axum::Json;
use axum::body::Body;
use axum::extract::State;
use rc_node_engine::node::api::NodeApi;
use rc_node_model::problem::ApiProblem;
use rc_node_model::routes::{self, InvitationReport};

pub(super) fn register<N: NodeApi>(table: &mut RouteTable<N>) {
    table.add(routes::OPEN_INVITATION, invite::<N>);
    table.add(routes::INVITATION, show::<N>);
    table.add(routes::END_INVITATION, end::<N>);
}

pub(super) async fn invite<N: NodeApi>(
    State(app): State<AppState<N>>,
    from: Body,
) -> Result<Json<InvitationReport>, ApiProblem> {
    Ok(Json(app.open_invitation(read_or_default(from).await?)?))
}

/// The open invitation, or `null`.
pub(super) async fn show<N: NodeApi>(
    State(app): State<AppState<N>>,
) -> Result<Json<Option<InvitationReport>>, ApiProblem> {
    Ok(Json(app.invitations()?.current()))
}

pub(super) async fn end<N: NodeApi>(
    State(app): State<AppState<N>>,
) -> Result<Json<Option<InvitationReport>>, ApiProblem> {
    Ok(Json(app.invitations()?.end()))
}
