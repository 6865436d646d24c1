//! `POST /v1/plan`: shows where tasks would run. Takes the same body as `POST /v1/tasks`, but submits nothing.

use crate::body;
use crate::route_table::RouteTable;
use crate::state::AppState;
use axum::Json;
use axum::body::Body;
use axum::extract::State;
use axum::http::HeaderMap;
use axum::response::{IntoResponse, Response};
use rc_node_engine::handle::NodeApi;
use rc_node_model::api::{TaskRequests, parse_tasks};
use rc_node_model::problem::ApiProblem;
use rc_node_model::routes;

pub(super) fn register<N: NodeApi>(table: &mut RouteTable<N>) {
    table.add(routes::PLAN, plan::<N>);
}

pub(super) async fn plan<N: NodeApi>(
    State(app): State<AppState<N>>,
    headers: HeaderMap,
    body: Body,
) -> Result<Response, ApiProblem> {
    let requests = parse_tasks(&body::read(&headers, body, app.payload_bytes_max()).await?)?;
    let many = matches!(requests, TaskRequests::Many(_));
    let views = app.submitter().plan_tasks(requests).await?;
    Ok(if many { Json(views).into_response() } else { Json(views.into_iter().next()).into_response() })
}
