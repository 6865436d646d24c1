//! `POST /v1/wait`: streams the results of many tasks as they end, one JSON line each.

use crate::route_table::RouteTable;
use crate::state::AppState;
use crate::{body, large};
use axum::body::Body;
use axum::extract::State;
use axum::http::{HeaderMap, header};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use futures_util::stream;
use rc_node_engine::handle::NodeApi;
use rc_node_model::api::{InvalidRequest, parse_json};
use rc_node_model::problem::ApiProblem;
use rc_node_model::routes::{self, UnreportedTask, WaitRequest};
use serde::Serialize;
use std::convert::Infallible;

const IDS_MAX: usize = 50_000;
/// Lines that are ready are sent together, up to about this many bytes.
const CHUNK_BYTES: usize = 64 * 1024;

pub(super) fn register<N: NodeApi>(table: &mut RouteTable<N>) {
    table.add(routes::WAIT, wait::<N>);
}

pub(super) async fn wait<N: NodeApi>(
    State(app): State<AppState<N>>,
    headers: HeaderMap,
    body: Body,
) -> Result<Response, ApiProblem> {
    let bytes = body::read(&headers, body, app.payload_bytes_max()).await?;
    let request: WaitRequest = parse_json(&bytes)?;
    if request.ids.len() > IDS_MAX {
        let message = format!("has {} entries; the limit is {IDS_MAX}", request.ids.len());
        return Err(InvalidRequest::new("ids", message).into());
    }

    let mut ids = Vec::with_capacity(request.ids.len());
    for id in &request.ids {
        ids.push(app.resolve(id).await?);
    }

    let ends = app.node().wait_many(ids).await?;
    let takes_inline = large::takes_inline(&headers);
    let lines = stream::unfold((app, ends), move |(app, mut ends)| async move {
        let mut next = ends.recv().await?;
        let mut chunk = Vec::new();
        loop {
            let (id, ended) = next;
            // A result that was removed must not look like an empty one.
            let ended = ended.map_err(ApiProblem::from);
            match ended.and_then(|report| large::check_not_removed(&report).map(|()| report)) {
                Ok(mut report) => {
                    if let Err(problem) = large::whole(app.node(), &mut report).await {
                        // The status is known; only the output is unavailable.
                        report.detail = Some(problem.detail.to_string());
                    }
                    line(&mut chunk, &large::view(&app, &report, takes_inline).await);
                }
                Err(problem) => line(&mut chunk, &UnreportedTask::new(id, problem)),
            }

            if chunk.len() >= CHUNK_BYTES {
                break;
            }

            match ends.try_recv() {
                Ok(ready) => next = ready,
                Err(_) => break,
            }
        }

        Some((Ok::<_, Infallible>(Bytes::from(chunk)), (app, ends)))
    });

    let kind = [(header::CONTENT_TYPE, "application/jsonl")];
    Ok((kind, Body::from_stream(lines)).into_response())
}

fn line(chunk: &mut Vec<u8>, value: &impl Serialize) {
    let start = chunk.len();
    if serde_json::to_writer(&mut *chunk, value).is_err() {
        chunk.truncate(start);
    } else {
        chunk.push(b'\n');
    }
}
