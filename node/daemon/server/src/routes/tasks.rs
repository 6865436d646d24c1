//! `/v1/tasks`: lists tasks; shows a task, its result, its history and its placement; cancels and retries.

use crate::large;
use crate::route_table::RouteTable;
use crate::state::AppState;
use axum::Json;
use axum::extract::{Path, Query, State, rejection::QueryRejection};
use axum::http::{HeaderMap, HeaderValue};
use axum::response::{IntoResponse, Response};
use rc_node_driver::submit::inline_files::store_inline_files;
use rc_node_engine::handle::NodeApi;
use rc_node_model::api::{
    CancelledView, DeviceNames, ExplainView, HistoryView, InvalidRequest, SECONDS_MAX, TaskDetail, TaskView,
};
use rc_node_model::problem::{ApiProblem, ErrorCode};
use rc_node_model::reports::TaskReport;
use rc_node_model::routes::{self, CancelLaterQuery, ResultQuery, TaskListQuery, TaskQuery};
use rc_node_model::task::trace::TaskTrace;
use rc_scheduler::{DeviceId, Status, TaskId};
use std::time::Duration;

pub(super) fn register<N: NodeApi>(table: &mut RouteTable<N>) {
    table.add(routes::TASKS, list::<N>);
    table.add(routes::TASK, show::<N>);
    table.add(routes::CANCEL, cancel::<N>);
    table.add(routes::CANCEL_LATER, cancel_later::<N>);
    table.add(routes::RETRY, retry::<N>);
    table.add(routes::HISTORY, history::<N>);
    table.add(routes::EXPLAIN, explain::<N>);
    table.add(routes::RESULT, result::<N>);
}

/// Lists tasks. The header `rc-more` says that there are more; `rc-silent` names members that did not answer;
/// `rc-searched` says how many of the newest tasks were compared, if older ones may match as well. Tasks that only
/// store names are left out.
pub(super) async fn list<N: NodeApi>(
    State(app): State<AppState<N>>,
    query: Result<Query<TaskListQuery>, QueryRejection>,
) -> Result<(HeaderMap, Json<Vec<TaskView>>), ApiProblem> {
    let listing = app.list_tasks(query?.0).await?;
    let mut headers = HeaderMap::new();
    if let Some(searched) = listing.searched {
        headers.insert("rc-searched", HeaderValue::from(searched));
    }

    if listing.has_more {
        headers.insert("rc-more", HeaderValue::from_static("true"));
    }

    if !listing.silent.is_empty() {
        // Other characters are not allowed in a header.
        let is_plain = |name: &str| name.bytes().all(|byte| byte.is_ascii_graphic() && byte != b',');
        let called = |(device, name): (DeviceId, String)| if is_plain(&name) { name } else { device.to_string() };
        let called: Vec<_> = listing.silent.into_iter().take(64).map(called).collect();
        if let Ok(value) = HeaderValue::from_str(&called.join(", ")) {
            headers.insert("rc-silent", value);
        }
    }

    Ok((headers, Json(listing.tasks)))
}

/// Shows a task. With `live=false`, the device that runs the task is not asked for its progress.
pub(super) async fn show<N: NodeApi>(
    State(app): State<AppState<N>>,
    Path(id): Path<String>,
    query: Result<Query<TaskQuery>, QueryRejection>,
) -> Result<([(&'static str, String); 1], Json<TaskDetail>), ApiProblem> {
    let Query(query) = query?;
    let id = app.resolve(&id).await?;
    let mut report = app.node().task(id).await?;
    app.note_origin_waits(std::slice::from_mut(&mut report)).await;

    let is_live = query.live != Some(false);
    let runs = matches!(report.status, Status::Assigned | Status::Running);
    let live = if runs && is_live { app.node().live_state(id).await? } else { None };
    if is_live
        && !report.are_files_removed()
        && let (Some((files, _)), Some(blobs)) = (report.inline_inputs(), app.node().blobs())
    {
        // The answer has only their hashes, which the user may pass on. A full store must not hide the task.
        drop(store_inline_files(&files, blobs).await);
    }

    let names = app.names().await;
    let mut detail = TaskDetail::new(&report, &names).with_live(live);
    if is_live && let Some(node) = app.node().driver_handle() {
        detail.checkpoint = node.checkpoints(std::slice::from_ref(&report), &names).await.pop().flatten();
    }
    Ok(([traceresponse(&report)], Json(detail)))
}

/// Returns a task's result. With `wait`, waits up to this many seconds for the end; then returns the current state.
pub(super) async fn result<N: NodeApi>(
    State(app): State<AppState<N>>,
    Path(id): Path<String>,
    query: Result<Query<ResultQuery>, QueryRejection>,
    headers: HeaderMap,
) -> Result<Response, ApiProblem> {
    let wait = patience(query?.0.wait.unwrap_or_default())?;
    let takes_inline = large::takes_inline(&headers);
    // Frees the buffer of the connection, which a long wait would otherwise keep in memory.
    drop(headers);

    let id = app.resolve(&id).await?;
    result_within(&app, id, wait, takes_inline).await
}

/// Converts the `wait` parameter, in seconds.
pub(super) fn patience(seconds: f64) -> Result<Duration, InvalidRequest> {
    if (0.0..=SECONDS_MAX).contains(&seconds) {
        return Ok(Duration::from_secs_f64(seconds));
    }
    Err(InvalidRequest::new("wait", format!("must be 0 to {SECONDS_MAX} seconds")))
}

/// Waits for a task's end, and returns its result or its current state.
pub(super) async fn result_within<N: NodeApi>(
    app: &AppState<N>,
    id: TaskId,
    wait: Duration,
    takes_inline: bool,
) -> Result<Response, ApiProblem> {
    let waited = if wait.is_zero() { None } else { tokio::time::timeout(wait, app.node().wait(id)).await.ok() };
    let report = match waited {
        Some(report) => report?,
        None => app.node().task(id).await?,
    };

    let view = large::view(app, &report, takes_inline).await;
    Ok(([traceresponse(&report)], large::result(app.node(), &report, view).await?).into_response())
}

fn traceresponse(report: &TaskReport) -> (&'static str, String) {
    let trace = TaskTrace::of(report.id, report.spec.as_ref());
    (TRACERESPONSE, trace.response(report.id).to_string())
}

pub(super) async fn cancel<N: NodeApi>(
    State(app): State<AppState<N>>,
    Path(id): Path<String>,
) -> Result<Json<CancelledView>, ApiProblem> {
    let id = app.resolve_open(&id).await?;
    let status = app.node().cancel(id).await?;
    Ok(Json(CancelledView { task_id: id.to_string(), status: status.word().to_owned() }))
}

/// Answers whether the task has a time now.
async fn cancel_later<N: NodeApi>(
    State(app): State<AppState<N>>,
    Path(id): Path<String>,
    query: Result<Query<CancelLaterQuery>, QueryRejection>,
) -> Result<Json<bool>, ApiProblem> {
    let after = query?.after;
    if after.is_some_and(|seconds| !(0.0..=SECONDS_MAX).contains(&seconds)) {
        return Err(InvalidRequest::new("after", format!("must be 0 to {SECONDS_MAX} seconds")).into());
    }

    let id = app.resolve_own(&id).await?;
    app.node().task(id).await?;
    app.jobs().cancel_later(id, after.map(Duration::from_secs_f64))?;
    Ok(Json(after.is_some()))
}

/// Retries a task that ended without a result.
pub(super) async fn retry<N: NodeApi>(
    State(app): State<AppState<N>>,
    Path(id): Path<String>,
) -> Result<Json<CancelledView>, ApiProblem> {
    let id = app.resolve_own(&id).await?;
    let status = app.jobs().retry_task(id).await?;
    Ok(Json(CancelledView { task_id: id.to_string(), status: status.word().to_owned() }))
}

pub(super) async fn history<N: NodeApi>(
    State(app): State<AppState<N>>,
    Path(id): Path<String>,
) -> Result<Json<Vec<HistoryView>>, ApiProblem> {
    let rows = app.node().history(app.resolve(&id).await?).await?;
    let names = app.names().await;
    let names: &dyn DeviceNames = &names;
    Ok(Json(rows.iter().map(|row| HistoryView::new(row, names)).collect()))
}

pub(super) async fn explain<N: NodeApi>(
    State(app): State<AppState<N>>,
    Path(id): Path<String>,
) -> Result<Json<ExplainView>, ApiProblem> {
    let mut explanation = app.node().explain(app.resolve(&id).await?).await?;
    app.explain_origin_wait(&mut explanation).await;
    Ok(Json(ExplainView::new(&explanation)))
}

/// Parses a complete task id, for the older API.
pub(super) fn whole_id(id: &str) -> Result<TaskId, ApiProblem> {
    id.parse().map_err(|error: rc_scheduler::ParseIdError| ApiProblem::new(ErrorCode::NotFound, error.to_string()))
}

/// Response header with the task's trace.
pub(crate) const TRACERESPONSE: &str = "traceresponse";
