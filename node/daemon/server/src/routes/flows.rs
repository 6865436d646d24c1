//! `/v1/flows`: submits flows as batches, and shows the state of their tasks.

use super::batches::{AcceptedReply, accepted_reply};
use super::submit;
use crate::body;
use crate::route_table::RouteTable;
use crate::state::AppState;
use axum::Json;
use axum::body::Body;
use axum::extract::{Path, Query, State, rejection::QueryRejection};
use axum::http::HeaderMap;
use rc_node_engine::handle::NodeApi;
use rc_node_model::api::{BatchView, FlowView};
use rc_node_model::problem::ApiProblem;
use rc_node_model::routes::{self, BatchListQuery, SubmitQuery};

pub(super) fn register<N: NodeApi>(table: &mut RouteTable<N>) {
    table.add(routes::FLOWS, list::<N>);
    table.add(routes::FLOW, show::<N>);
    table.add(routes::RUN_FLOW, run::<N>);
}

pub(super) async fn run<N: NodeApi>(
    State(app): State<AppState<N>>,
    query: Result<Query<SubmitQuery>, QueryRejection>,
    headers: HeaderMap,
    body: Body,
) -> Result<AcceptedReply, ApiProblem> {
    let options = submit::options(&headers, query?.0.of_many()?)?;
    // A client that waits finds its batch again.
    let _submission = (!options.waits).then(|| app.delay_restart());
    let body = body::read_many(&headers, body, app.payload_bytes_max()).await?;
    Ok(accepted_reply(app.jobs().submit_flow(body, &options).await?))
}

pub(super) async fn list<N: NodeApi>(
    State(app): State<AppState<N>>,
    query: Result<Query<BatchListQuery>, QueryRejection>,
) -> Result<Json<Vec<BatchView>>, ApiProblem> {
    Ok(Json(app.jobs().list_flows(query?.0).await?))
}

pub(super) async fn show<N: NodeApi>(
    State(app): State<AppState<N>>,
    Path(id): Path<String>,
) -> Result<Json<FlowView>, ApiProblem> {
    Ok(Json(app.jobs().show_flow(&id).await?))
}
