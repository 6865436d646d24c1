//! `POST /v1/handlers`: offers the task types of a worker program for as long as it is connected, and serves
//! the subtasks of its handlers.

use super::tasks::{result_within, whole_id};
use crate::body;
use crate::route_table::RouteTable;
use crate::state::AppState;
use axum::body::{Body, to_bytes};
use axum::extract::State;
use axum::http::HeaderMap;
use axum::response::Response;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use rc_node_engine::SubtaskApi;
use rc_node_engine::handle::NodeApi;
use rc_node_engine::submit::SubmitOptions;
use rc_node_model::api::{TaskRequest, TaskRequests, parse_json};
use rc_node_model::problem::{ApiProblem, ErrorCode};
use rc_node_model::routes;
use rc_scheduler::TaskId;
use std::sync::Arc;
use std::time::Duration;

/// Enough for a thousand handlers, each with the search path of a Python program.
const OFFER_BYTES_MAX: u64 = 4 << 20;
/// The result of a subtask passes through memory.
const SUBTASK_RESULT_BYTES_MAX: usize = 64 << 20;

pub(super) fn register<N: NodeApi>(table: &mut RouteTable<N>) {
    table.add(routes::OFFER_HANDLERS, offer::<N>);
}

async fn offer<N: NodeApi>(
    State(app): State<AppState<N>>,
    headers: HeaderMap,
    body: Body,
) -> Result<Response, ApiProblem> {
    let offer = parse_json(&body::read(&headers, body, OFFER_BYTES_MAX).await?)?;
    let subtask_api: Arc<dyn SubtaskApi> = Arc::new(app.clone());
    let guard = app.real_node()?.offer_handlers(offer, Arc::downgrade(&subtask_api)).await?;
    Ok(super::open_until_closed((guard, subtask_api)))
}

impl<N: NodeApi> SubtaskApi for AppState<N> {
    fn submit<'a>(
        &'a self,
        tasks: Vec<TaskRequest>,
        traceparent: Option<&'a str>,
    ) -> BoxFuture<'a, Result<Vec<TaskId>, ApiProblem>> {
        Box::pin(async move {
            let options = SubmitOptions { trace: traceparent.and_then(|text| text.parse().ok()), ..Default::default() };
            let accepted = self.submitter().submit_tasks(TaskRequests::Many(tasks), &options).await?;
            accepted.iter().map(|task| whole_id(&task.task_id)).collect()
        })
    }

    fn result(&self, task: TaskId, wait: Duration) -> BoxFuture<'_, Result<Bytes, ApiProblem>> {
        Box::pin(async move {
            let takes_inline = false;
            let body = result_within(self, task, wait, takes_inline).await?.into_body();
            to_bytes(body, SUBTASK_RESULT_BYTES_MAX).await.map_err(|error| {
                ApiProblem::new(ErrorCode::BlobMissing, format!("cannot read the result of the subtask: {error}"))
            })
        })
    }

    fn cancel(&self, task: TaskId) -> BoxFuture<'_, Result<&'static str, ApiProblem>> {
        Box::pin(async move { Ok(self.node().cancel(task).await?.word()) })
    }
}
