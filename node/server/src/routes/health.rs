//! `GET /v1/troubles`: all that needs attention.

use crate::route_table::RouteTable;
use crate::state::AppState;
use axum::Json;
use axum::extract::rejection::QueryRejection;
use axum::extract::{Query, State};
use rc_node_engine::node::api::NodeApi;
use rc_node_model::api::TroubleView;
use rc_node_model::problem::ApiProblem;
use rc_node_model::routes::{self, TroublesQuery};

pub(super) fn register<N: NodeApi>(table: &mut RouteTable<N>) {
    table.add(routes::TROUBLES, troubles::<N>);
}

async fn troubles<N: NodeApi>(
    State(app): State<AppState<N>>,
    query: Result<Query<TroublesQuery>, QueryRejection>,
) -> Result<Json<Vec<TroubleView>>, ApiProblem> {
    Ok(Json(app.list_troubles(query?.0.topics.as_deref()).await?))
}
