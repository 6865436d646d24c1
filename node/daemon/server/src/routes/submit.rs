//! `POST /v1/tasks`: submits tasks, all or none. With `wait`, submits one task and answers with its result.

use super::tasks::{TRACERESPONSE, patience, result_within};
use super::{BODY_PAUSE_MAX, within};
use crate::route_table::RouteTable;
use crate::state::AppState;
use crate::{body, large};
use axum::Json;
use axum::extract::{Query, Request, State, rejection::QueryRejection};
use axum::http::{HeaderMap, StatusCode, request::Parts};
use axum::response::{IntoResponse, Response};
use rc_node_base::blocking::compute;
use rc_node_engine::handle::NodeApi;
use rc_node_engine::submit::SubmitOptions;
use rc_node_model::api::{TaskRequests, parse_tasks};
use rc_node_model::problem::{ApiProblem, ErrorCode};
use rc_node_model::routes::{self, SubmitQuery, UnreportedTask};
use rc_node_model::task::trace::TraceContext;

pub(super) fn register<N: NodeApi>(table: &mut RouteTable<N>) {
    table.add(routes::SUBMIT, tasks::<N>);
}

pub(super) async fn tasks<N: NodeApi>(
    State(app): State<AppState<N>>,
    query: Result<Query<SubmitQuery>, QueryRejection>,
    request: Request,
) -> Result<Response, ApiProblem> {
    let Query(query) = query?;
    let disks = query.checked()?;
    let wait = query.wait.map(patience).transpose()?;
    let (Parts { headers, .. }, body) = request.into_parts();
    let options = options(&headers, disks)?;

    let submission = app.delay_restart();
    let body = within(BODY_PAUSE_MAX, body::read(&headers, body, app.payload_bytes_max())).await??;
    let requests = compute(body.len(), move || parse_tasks(&body))?;
    let many = matches!(requests, TaskRequests::Many(_));
    if many {
        query.of_many()?;
    }

    if let Some(wait) = wait {
        let id = app.submitter().submit_for_id(requests, &options).await?;
        drop(submission);
        let takes_inline = large::takes_inline(&headers);
        // Frees the buffer of the connection, which a long wait would otherwise keep in memory.
        drop(headers);
        // The task is accepted, whatever happens now, and only this answer can tell the client its id.
        let unreported = |problem| (StatusCode::ACCEPTED, Json(UnreportedTask::new(id, problem))).into_response();
        return Ok(result_within(&app, id, wait, takes_inline).await.unwrap_or_else(unreported));
    }

    let views = app.submitter().submit_tasks(requests, &options).await?;
    if many {
        return Ok((StatusCode::ACCEPTED, Json(views)).into_response());
    }

    let view = views.into_iter().next();
    let header = [(TRACERESPONSE, view.as_ref().map_or_else(String::new, |view| view.traceresponse.clone()))];
    Ok((StatusCode::ACCEPTED, header, Json(view)).into_response())
}

/// The options that the headers of a request set.
pub(super) fn options(headers: &HeaderMap, disks: Option<usize>) -> Result<SubmitOptions<'_>, ApiProblem> {
    let follows = large::prefers(headers, "follow");
    let waits = large::prefers(headers, "early-start");
    let batch = headers.get("rc-batch-id").and_then(|id| id.to_str().ok()?.parse().ok());
    let batch = batch.filter(|id: &rc_scheduler::BatchId| id.part().is_none());
    Ok(SubmitOptions { key: key(headers)?, disks, trace: context(headers), follows, waits, batch, is_scheduled: false })
}

/// The trace of the request. An invalid header is ignored, as the standard demands.
pub(super) fn context(headers: &HeaderMap) -> Option<TraceContext> {
    let mut values = headers.get_all("traceparent").iter();
    let value = values.next()?.to_str().ok()?.trim().parse().ok()?;
    values.next().is_none().then_some(value)
}

fn key(headers: &HeaderMap) -> Result<Option<&str>, ApiProblem> {
    let Some(value) = headers.get("idempotency-key") else {
        return Ok(None);
    };
    value.to_str().map(|key| Some(key.trim())).map_err(|_| {
        ApiProblem::new(
            ErrorCode::InvalidRequest,
            "the Idempotency-Key header has characters other than printable ASCII",
        )
    })
}
