//! `GET /v1/events`: streams events as server-sent events, or as JSON lines if the client accepts those. With
//! `follow=false`, returns the recorded events and ends.

use crate::route_table::RouteTable;
use crate::state::AppState;
use axum::body::Body;
use axum::extract::{Query, State, rejection::QueryRejection};
use axum::http::{HeaderMap, header};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use futures_util::stream;
use rc_node_base::suggest::did_you_mean;
use rc_node_engine::handle::NodeApi;
use rc_node_model::api::{EventView, InvalidRequest};
use rc_node_model::event::{EventId, EventKind, EventRow};
use rc_node_model::problem::{ApiProblem, ErrorCode};
use rc_node_model::routes::{self, EventsQuery};
use rc_node_telemetry::events::{EventBatch, EventReader};
use rc_scheduler::{DeviceId, TaskId};
use std::convert::Infallible;
use std::time::Duration;

/// After this long without an event, a comment is sent, so that the connection does not look dead.
const QUIET_MAX: Duration = Duration::from_secs(30);

/// The requested events.
#[derive(Debug, Default)]
struct EventFilter {
    task: Option<TaskId>,
    task_type: Option<String>,
    device: Option<DeviceId>,
    /// `None`: all kinds.
    kinds: Option<Vec<EventKind>>,
}

impl EventFilter {
    fn wants(&self, row: &EventRow) -> bool {
        self.task.is_none_or(|task| row.task == Some(task))
            && self.task_type.as_ref().is_none_or(|task_type| row.task_type.as_ref() == Some(task_type))
            && self.device.is_none_or(|device| row.device == Some(device))
            && self.kinds.as_ref().is_none_or(|kinds| kinds.contains(&row.kind))
    }
}

/// The notice about missed events, which every listener gets. It has no [`EventKind`], because it is never recorded.
const GAP: &str = "gap";

pub(super) fn register<N: NodeApi>(table: &mut RouteTable<N>) {
    table.add(routes::EVENTS, events::<N>);
}

fn kinds(text: &str) -> Result<Vec<EventKind>, InvalidRequest> {
    let kind = |word: &str| {
        EventKind::from_word(word).ok_or_else(|| {
            let words: Vec<_> = EventKind::ALL.iter().map(|kind| kind.word()).chain([GAP]).collect();
            InvalidRequest::new("kind", format!("{word:?} is unknown; {}", did_you_mean(word, &words)))
        })
    };
    text.split(',').map(str::trim).filter(|word| *word != GAP).map(kind).collect()
}

pub(super) async fn events<N: NodeApi>(
    State(app): State<AppState<N>>,
    query: Result<Query<EventsQuery>, QueryRejection>,
    headers: HeaderMap,
) -> Result<Response, ApiProblem> {
    let Query(query) = query?;
    let log = app.node().events().ok_or_else(|| ApiProblem::new(ErrorCode::NoRoute, "this node records no events"))?;
    let header = headers.get("last-event-id").map(|id| id.to_str().unwrap_or_default());
    // After a lost connection, a browser repeats the URL and adds the header, which is then the newer one.
    let last = header.filter(|id| !id.is_empty()).or(query.last_event_id.as_deref()).filter(|id| !id.is_empty());
    let last = last.map(str::parse::<EventId>).transpose();
    let last = last.map_err(|error| InvalidRequest::new("Last-Event-ID", error))?;
    let device = match &query.device {
        Some(text) => Some(app.names_now().await.find(text).map_err(|error| InvalidRequest::new("device", error))?),
        None => None,
    };
    let task = match &query.task {
        Some(text) => Some(app.resolve(text).await?),
        None => None,
    };
    let kinds = query.kind.as_deref().map(kinds).transpose()?;
    let filter = EventFilter { task, task_type: query.task_type, device, kinds };
    let follow = query.follow != Some(false);

    let reader = match last {
        Some(last) => log.listen_after(last),
        None if follow => log.listen(),
        None => log.listen_from_start(),
    };

    let accepted = headers.get(header::ACCEPT).and_then(|value| value.to_str().ok()).unwrap_or_default();
    let sse = !accepted.contains("jsonl");
    // A client that reconnects before its first event continues from here.
    let begin = if sse { format!("retry: 1000\nid: {}\n\n", reader.last()) } else { String::new() };
    let state = (app, reader, filter, Some(begin));
    let chunks = stream::unfold(state, move |(app, mut reader, filter, begin)| async move {
        if let Some(begin) = begin {
            return Some((Ok::<_, Infallible>(Bytes::from(begin)), (app, reader, filter, None)));
        }

        let mut chunk = String::new();
        while chunk.is_empty() {
            let batch = if follow { patient(&mut reader).await } else { Some(reader.ready()?) };
            match batch {
                Some(batch) => write(&mut chunk, &app, &batch, &filter, sse).await,
                None if reader.is_closed() => return None,
                None if sse => chunk.push_str(": nothing new\n\n"),
                None => {}
            }
        }

        Some((Ok(Bytes::from(chunk)), (app, reader, filter, None)))
    });

    let kind = if sse { "text/event-stream" } else { "application/jsonl" };
    let headers = [(header::CONTENT_TYPE, kind), (header::CACHE_CONTROL, "no-cache")];
    Ok((headers, Body::from_stream(chunks)).into_response())
}

/// The next events, if there are any before the time limit.
async fn patient(reader: &mut EventReader) -> Option<EventBatch> {
    tokio::time::timeout(QUIET_MAX, reader.next()).await.ok().flatten()
}

async fn write<N: NodeApi>(chunk: &mut String, app: &AppState<N>, batch: &EventBatch, filter: &EventFilter, sse: bool) {
    if let Some(missed) = batch.missed {
        put(chunk, &EventView::gap(missed), sse);
    }
    let wanted: Vec<_> = batch.rows.iter().filter(|(_, row)| filter.wants(row)).collect();
    if wanted.is_empty() {
        return;
    }
    let names = app.names().await;
    wanted.into_iter().for_each(|(id, row)| put(chunk, &EventView::new(*id, row, &names), sse));
}

fn put(chunk: &mut String, view: &EventView, sse: bool) {
    // Plain data can always be serialized.
    let json = serde_json::to_string(view).unwrap_or_default();
    if sse {
        if let Some(id) = &view.id {
            chunk.push_str(&format!("id: {id}\n"));
        }
        chunk.push_str(&format!("event: {}\ndata: {json}\n\n", view.event));
    } else {
        chunk.push_str(&format!("{json}\n"));
    }
}
