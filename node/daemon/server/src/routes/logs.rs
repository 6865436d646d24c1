//! `GET /v1/tasks/{id}/logs`: returns a task's output and, with `follow=true`, continues until the task ends. Sends
//! JSON lines, or server-sent events if the client accepts those.
//!
//! A browser reconnects by itself whenever a stream of events ends, and must not get any output twice. The node keeps no state
//! for a client, so the id of each event is a position in the log: `EPOCH.STDOUT_BYTES.STDERR_BYTES`.
//!
//! Suppose that a connection is lost after the event `2.100.0`. The browser sends that id as `Last-Event-ID`. The route reads the
//! log from its beginning, drops the attempts before epoch 2 and the first 100 bytes of standard output, and sends the rest. The
//! last event has the id `ended`. A request with that id gets status 204, which tells the browser to stop reconnecting.

use crate::route_table::RouteTable;
use crate::state::AppState;
use axum::body::Body;
use axum::extract::{Path, Query, State, rejection::QueryRejection};
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use futures_util::stream;
use rc_node_engine::handle::NodeApi;
use rc_node_model::api::{InvalidRequest, LogLines, LogPlace, LogView};
use rc_node_model::problem::ApiProblem;
use rc_node_model::routes::{self, LogsQuery};
use std::convert::Infallible;

/// Lines that are ready are sent together, up to about this many bytes.
const CHUNK_BYTES: usize = 64 * 1024;

pub(super) fn register<N: NodeApi>(table: &mut RouteTable<N>) {
    table.add(routes::LOGS, logs::<N>);
}

pub(super) async fn logs<N: NodeApi>(
    State(app): State<AppState<N>>,
    Path(id): Path<String>,
    query: Result<Query<LogsQuery>, QueryRejection>,
    headers: HeaderMap,
) -> Result<Response, ApiProblem> {
    let Query(query) = query?;
    let accepted = headers.get(header::ACCEPT).and_then(|value| value.to_str().ok()).unwrap_or_default();
    let sse = accepted.contains("text/event-stream");
    let from =
        headers.get("last-event-id").map(|id| id.to_str().unwrap_or_default()).filter(|id| sse && !id.is_empty());
    let from =
        from.map(str::parse::<LogPlace>).transpose().map_err(|error| InvalidRequest::new("Last-Event-ID", error))?;
    if from.is_some_and(|from| from.ended) {
        // Browsers connect again whenever a stream ends; this status tells them to stop.
        return Ok(StatusCode::NO_CONTENT.into_response());
    }

    let events = app.node().logs(app.resolve(&id).await?, query.follow).await?;
    let state = (app, events, LogLines::default(), LogLineEncoder { sse, from, place: LogPlace::default() }, false);
    let chunks = stream::unfold(state, move |(app, mut events, mut lines, mut writer, done)| async move {
        if done {
            return None;
        }

        let mut chunk = Vec::new();
        let mut done = false;
        // An event may produce no line yet, e.g. for half a character.
        while chunk.is_empty() && !done {
            let mut next = events.recv().await;
            while let Some(event) = next {
                let names = app.names().await;
                lines.lines(event, &names).into_iter().for_each(|line| writer.put(&mut chunk, line));
                next = if chunk.len() < CHUNK_BYTES { events.try_recv().ok() } else { None };
            }
            done = events.is_closed() && events.is_empty();
        }

        if done {
            lines.flush().into_iter().for_each(|line| writer.put(&mut chunk, line));
        }

        Some((Ok::<_, Infallible>(Bytes::from(chunk)), (app, events, lines, writer, done)))
    });

    let kind = if sse { "text/event-stream" } else { "application/jsonl" };
    let headers = [(header::CONTENT_TYPE, kind), (header::CACHE_CONTROL, "no-cache")];
    Ok((headers, Body::from_stream(chunks)).into_response())
}

/// Writes lines in the format that the client accepts.
struct LogLineEncoder {
    sse: bool,
    /// The place at which the client's connection was lost.
    from: Option<LogPlace>,
    place: LogPlace,
}

impl LogLineEncoder {
    fn put(&mut self, chunk: &mut Vec<u8>, line: LogView) {
        let before = self.place;
        if self.sse {
            self.place.pass(&line);
        }

        let line = match &self.from {
            Some(from) => from.rest(&before, line),
            None => Some(line),
        };
        let Some(line) = line else { return };
        // Plain data can always be serialized.
        let json = serde_json::to_string(&line).unwrap_or_default();

        let text = if self.sse {
            format!("id: {}\nevent: {}\ndata: {json}\n\n", self.place, line.event())
        } else {
            format!("{json}\n")
        };
        chunk.extend_from_slice(text.as_bytes());
    }
}
