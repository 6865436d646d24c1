//! `/v1/batches` and `/v1/jobs`: submits, lists and shows jobs, and cancels or retries all their tasks.

use super::submit;
use super::tasks::TRACERESPONSE;
use crate::body;
use crate::guard::templates_only::TemplateBrowser;
use crate::route_table::RouteTable;
use crate::state::AppState;
use axum::body::Body;
use axum::extract::{Path, Query, State, rejection::QueryRejection};
use axum::http::{HeaderMap, StatusCode, header};
use axum::{Extension, Json};
use futures_util::StreamExt;
use rc_node_base::blocking::compute;
use rc_node_engine::handle::NodeApi;
use rc_node_model::api::{
    BatchAccepted, BatchDone, BatchView, JSON_LINES, JobOverview, JobView, TimelineView, parse_batch,
};
use rc_node_model::problem::ApiProblem;
use rc_node_model::reasons::JobRemarks;
use rc_node_model::routes::{self, BatchListQuery, BatchQuery, JobListQuery, RetryQuery, SubmitQuery};
use rc_node_model::target::TargetView;

pub(super) fn register<N: NodeApi>(table: &mut RouteTable<N>) {
    table.add(routes::BATCHES, list::<N>);
    table.add(routes::BATCH, show::<N>);
    table.add(routes::JOBS, list_jobs::<N>);
    table.add(routes::JOB_OVERVIEW, overview::<N>);
    table.add(routes::TARGET, target::<N>);
    table.add(routes::BATCH_REMARKS, remarks::<N>);
    table.add(routes::JOB_TASKS, job_tasks::<N>);
    table.add(routes::JOB_TIMELINE, timeline::<N>);
    table.add(routes::SUBMIT_BATCH, submit::<N>);
    table.add(routes::CANCEL_BATCH, cancel::<N>);
    table.add(routes::RETRY_BATCH, retry_failed::<N>);
    table.add(routes::CANCEL_FLOW, cancel::<N>);
    table.add(routes::RETRY_FLOW, retry_failed::<N>);
}

pub(super) async fn submit<N: NodeApi>(
    State(app): State<AppState<N>>,
    query: Result<Query<SubmitQuery>, QueryRejection>,
    headers: HeaderMap,
    body: Body,
) -> Result<AcceptedReply, ApiProblem> {
    let options = submit::options(&headers, query?.0.of_many()?)?;
    // A client that waits finds its batch again.
    let _submission = (!options.waits).then(|| app.delay_restart());
    if headers.get(header::CONTENT_TYPE).is_some_and(|kind| kind.as_bytes().starts_with(JSON_LINES.as_bytes())) {
        let mut data = body.into_data_stream().map(|data| data.map_err(|error| body::ends_early(&error)));
        let accepted = app.jobs().submit_batch_lines(&mut data, &options).await;
        if accepted.is_err() {
            body::discard(data.get_mut()).await;
        }
        return Ok(accepted_reply(accepted?));
    }

    let body = body::read_many(&headers, body, app.payload_bytes_max()).await?;
    let request = compute(body.len(), move || parse_batch(&body))?;
    Ok(accepted_reply(app.jobs().submit_batch(request, &options).await?))
}

/// The answer to a submitted batch or flow.
pub(super) type AcceptedReply = (StatusCode, [(&'static str, String); 1], Json<BatchAccepted>);

pub(super) fn accepted_reply(accepted: BatchAccepted) -> AcceptedReply {
    (StatusCode::ACCEPTED, [(TRACERESPONSE, accepted.traceresponse.clone())], Json(accepted))
}

pub(super) async fn list<N: NodeApi>(
    State(app): State<AppState<N>>,
    query: Result<Query<BatchListQuery>, QueryRejection>,
    browser: Option<Extension<TemplateBrowser>>,
) -> Result<Json<Vec<BatchView>>, ApiProblem> {
    let mut batches = app.jobs().list_batches(query?.0).await?;
    if let Some(Extension(TemplateBrowser(session))) = browser {
        batches.retain(|batch| session.has_started(&batch.batch_id));
    }
    Ok(Json(batches))
}

pub(super) async fn show<N: NodeApi>(
    State(app): State<AppState<N>>,
    Path(id): Path<String>,
    query: Result<Query<BatchQuery>, QueryRejection>,
) -> Result<Json<BatchView>, ApiProblem> {
    Ok(Json(app.jobs().show_batch(&id, query?.0).await?))
}

pub(super) async fn cancel<N: NodeApi>(
    State(app): State<AppState<N>>,
    Path(id): Path<String>,
) -> Result<Json<BatchDone>, ApiProblem> {
    Ok(Json(app.jobs().cancel_batch(&id).await?))
}

pub(super) async fn retry_failed<N: NodeApi>(
    State(app): State<AppState<N>>,
    Path(id): Path<String>,
    query: Result<Query<RetryQuery>, QueryRejection>,
) -> Result<Json<BatchDone>, ApiProblem> {
    Ok(Json(app.jobs().retry_batch(&id, query?.0).await?))
}

async fn list_jobs<N: NodeApi>(
    State(app): State<AppState<N>>,
    query: Result<Query<JobListQuery>, QueryRejection>,
) -> Result<Json<Vec<JobView>>, ApiProblem> {
    Ok(Json(app.jobs().list_jobs(query?.0).await?))
}

async fn overview<N: NodeApi>(State(app): State<AppState<N>>) -> Result<Json<JobOverview>, ApiProblem> {
    Ok(Json(app.jobs().job_overview().await?))
}

async fn target<N: NodeApi>(
    State(app): State<AppState<N>>,
    Path(id): Path<String>,
) -> Result<Json<TargetView>, ApiProblem> {
    Ok(Json(app.jobs().resolve_target(&id).await?))
}

async fn job_tasks<N: NodeApi>(
    State(app): State<AppState<N>>,
    Path(id): Path<String>,
) -> Result<Json<Vec<String>>, ApiProblem> {
    Ok(Json(app.jobs().job_tasks(&id).await?))
}

async fn remarks<N: NodeApi>(
    State(app): State<AppState<N>>,
    Path(id): Path<String>,
) -> Result<Json<JobRemarks>, ApiProblem> {
    Ok(Json(app.jobs().batch_remarks(&id).await?))
}

async fn timeline<N: NodeApi>(
    State(app): State<AppState<N>>,
    Path(id): Path<String>,
) -> Result<Json<TimelineView>, ApiProblem> {
    Ok(Json(app.jobs().job_timeline(&id).await?))
}
