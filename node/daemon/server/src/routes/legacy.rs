//! The paths of the older system, Retire-Cluster: `/tasks`. Statuses are those of this program.

use super::submit::context;
use super::tasks::whole_id;
use crate::route_table::RouteTable;
use crate::state::AppState;
use crate::{body, large};
use axum::Json;
use axum::body::Body;
use axum::extract::{Path, State};
use axum::http::HeaderMap;
use axum::response::Response;
use rc_node_engine::handle::NodeApi;
use rc_node_engine::submit::SubmitOptions;
use rc_node_model::api::{InvalidRequest, TaskRequests, parse_json, parse_tasks};
use rc_node_model::capabilities::{SECRETS_CAPABILITY, required};
use rc_node_model::problem::ApiProblem;
use rc_node_model::routes::{self, BridgeRequest, LegacyCancelled, LegacySubmitStatus, LegacySubmitted, LegacyTask};
use rc_node_model::states::StateWord;
use rc_scheduler::Status;

pub(super) fn register<N: NodeApi>(table: &mut RouteTable<N>) {
    table.add(routes::LEGACY_TASK, show::<N>);
    table.add(routes::LEGACY_CANCEL, cancel::<N>);
    table.add(routes::LEGACY_SUBMIT, submit::<N>);
    table.add(routes::BRIDGE, bridge::<N>);
}

async fn bridge<N: NodeApi>(State(app): State<AppState<N>>, body: Body) -> Result<Response, ApiProblem> {
    let request: BridgeRequest = parse_json(&body::read_short(body).await?)?;
    let lease = app.bridge().attach(request.port, request.to)?;
    Ok(super::open_until_closed(lease))
}

pub(super) async fn submit<N: NodeApi>(
    State(app): State<AppState<N>>,
    headers: HeaderMap,
    body: Body,
) -> Result<Json<LegacySubmitted>, ApiProblem> {
    let TaskRequests::One(request) = parse_tasks(&body::read(&headers, body, app.payload_bytes_max()).await?)? else {
        return Err(InvalidRequest::new("body", "must be a JSON object with one task; send lists to /v1/tasks").into());
    };
    // This path may be open to programs without the token.
    if required(&request.task_type, request.payload.get().as_bytes()).contains(&SECRETS_CAPABILITY) {
        return Err(InvalidRequest::new("payload.secrets", "is not allowed here; send the task to /v1/tasks").into());
    }
    let options = SubmitOptions { trace: context(&headers), ..SubmitOptions::default() };
    let accepted = app.submitter().submit_tasks(TaskRequests::One(request), &options).await?.pop();
    let task_id = accepted.map_or_else(String::new, |view| view.task_id);
    Ok(Json(LegacySubmitted { task_id, status: LegacySubmitStatus::Submitted }))
}

pub(super) async fn show<N: NodeApi>(
    State(app): State<AppState<N>>,
    Path(id): Path<String>,
) -> Result<Json<LegacyTask>, ApiProblem> {
    let mut report = app.node().task(whole_id(&id)?).await?;
    large::whole(app.node(), &mut report).await?;
    let view = large::view(&app, &report, false).await;
    let error = view.error.map(|error| error.message);
    Ok(Json(LegacyTask { task_id: view.task_id, status: StateWord::Known(report.status), result: view.result, error }))
}

pub(super) async fn cancel<N: NodeApi>(
    State(app): State<AppState<N>>,
    Path(id): Path<String>,
) -> Result<Json<LegacyCancelled>, ApiProblem> {
    let id = whole_id(&id)?;
    let status = app.node().cancel(id).await?;
    Ok(Json(LegacyCancelled {
        task_id: id.to_string(),
        cancelled: matches!(status, Status::Cancelled | Status::Cancelling),
    }))
}
