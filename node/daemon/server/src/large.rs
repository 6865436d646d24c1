//! Results that are stored as a blob, because they are long or private. A single result is streamed into the answer;
//! where an answer holds many results, each is loaded as a whole. Also takes small files out of a result for
//! clients that fetch all files as blobs.

use crate::state::AppState;
use axum::body::Body;
use axum::http::{HeaderMap, header};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use futures_util::stream::{self, Stream, StreamExt};
use rc_node_driver::submit::inline_files::store_inline_files;
use rc_node_engine::handle::NodeApi;
use rc_node_model::api::ResultView;
use rc_node_model::command::inline_files::{InlineFiles, OUTPUTS_FIELD};
use rc_node_model::command::payload::CommandPayload;
use rc_node_model::problem::{ApiProblem, ErrorCode};
use rc_node_model::reports::TaskReport;
use rc_node_model::task::removal::files_removed;
use rc_node_store::blobs::{BlobError, BlobReader, BodyBlobs};
use rc_scheduler::BlobRef;
use serde_json::Value;

/// The fields that the blob holds; the other fields are in the record.
const IN_BODY: [&str; 6] = ["result", "stdout", "stderr", "truncated", "cut", "resource_usage"];

/// The blob that holds the body of a task's outcome, if there is one.
fn body_of(report: &TaskReport) -> Option<BlobRef> {
    report.outcome.as_ref().and_then(|outcome| BodyBlobs::of(&outcome.body).body)
}

/// Whether the header `Prefer` (RFC 7240) has this word.
pub(super) fn prefers(headers: &HeaderMap, word: &str) -> bool {
    let values = headers.get_all("prefer").iter().filter_map(|value| value.to_str().ok());
    values.flat_map(|value| value.split(',')).any(|given| given.trim().eq_ignore_ascii_case(word))
}

/// Whether the client reads small files from inside a result.
pub(super) fn takes_inline(headers: &HeaderMap) -> bool {
    prefers(headers, "inline")
}

/// The result object of a task. Unless the client takes inline files, they become blobs on this device.
pub(super) async fn view<N: NodeApi>(app: &AppState<N>, report: &TaskReport, takes_inline: bool) -> ResultView {
    let mut view = ResultView::new(report, &app.names().await);
    let is_removed = report.are_files_removed();
    if (is_removed || !takes_inline)
        && view.task_type.as_deref() == Some(CommandPayload::TASK_TYPE)
        && let (Some(result), Some(blobs)) = (&view.result, app.node().blobs())
        && let Some((files, rest)) = InlineFiles::split(result.get().as_bytes(), OUTPUTS_FIELD)
        // If the store is full, the answer is the only way to the files.
        && (is_removed || store_inline_files(&files, blobs).await.is_ok())
    {
        view.result = Some(rest);
    }
    view
}

/// Fails if the body was among the task's files, and those were removed.
pub(super) fn check_not_removed(report: &TaskReport) -> Result<(), ApiProblem> {
    let is_long = report.outcome.as_ref().is_some_and(|outcome| BodyBlobs::of(&outcome.body).long_body().is_some());
    if report.are_files_removed() && is_long { Err(files_removed(report.id)) } else { Ok(()) }
}

/// Explains to a guest why no device would give it the body.
fn check_not_withheld<N: NodeApi>(node: &N, report: &TaskReport) -> Result<(), ApiProblem> {
    if body_of(report).is_none() || node.driver_handle().is_none_or(|node| node.gets_output_of(report)) {
        return Ok(());
    }
    Err(ApiProblem::result_private().hint("read the result on a full member or a worker"))
}

/// Loads the whole result into the report, for answers with many results.
pub(super) async fn whole<N: NodeApi>(node: &N, report: &mut TaskReport) -> Result<(), ApiProblem> {
    check_not_removed(report)?;
    check_not_withheld(node, report)?;
    if let (Some(blob), Some(blobs), Some(outcome)) = (body_of(report), node.blobs(), &mut report.outcome) {
        let refs = BodyBlobs { body: None, ..BodyBlobs::of(&outcome.body) };
        let body = blobs.load(blob, blobs.payload_bytes_max().max(blob.bytes)).await.map_err(unreachable)?;
        outcome.body = rc_node_driver::attempts::conversion::with_blobs(&refs, &body);
    }
    Ok(())
}

/// Answers with the result object; a long result is streamed from the disk without being loaded into memory.
pub(super) async fn result<N: NodeApi>(
    node: &N,
    report: &TaskReport,
    view: ResultView,
) -> Result<Response, ApiProblem> {
    check_not_removed(report)?;
    let (Some(blob), Some(blobs)) = (body_of(report), node.blobs()) else {
        return Ok(axum::Json(view).into_response());
    };

    check_not_withheld(node, report)?;
    let reader = blobs.open_blob(blob.hash, Some(blob.bytes)).await.map_err(unreachable)?;
    let mut head = match serde_json::to_value(&view) {
        Ok(Value::Object(mut fields)) => {
            fields.retain(|name, _| !IN_BODY.contains(&name.as_str()));
            serde_json::to_vec(&fields).unwrap_or_default()
        }
        _ => return Err(ApiProblem::new(ErrorCode::Busy, "the result cannot be written")),
    };
    // Join two JSON objects: drop the first one's closing brace and the second one's opening brace.
    head.pop();
    head.push(b',');

    let length = head.len() as u64 + blob.bytes - 1;
    let rest = chunks(reader.part(1..blob.bytes));
    let body = stream::once(async move { Ok(Bytes::from(head)) }).chain(rest);
    let headers = [(header::CONTENT_TYPE, "application/json".to_owned()), (header::CONTENT_LENGTH, length.to_string())];
    Ok((headers, Body::from_stream(body)).into_response())
}

/// Streams a blob as an answer's body; damaged data breaks the connection off.
pub(super) fn chunks(reader: BlobReader) -> impl Stream<Item = Result<Bytes, BlobError>> + Send + 'static {
    stream::try_unfold(reader, |mut reader| async move { Ok(reader.next().await?.map(|data| (data, reader))) })
}

fn unreachable(error: BlobError) -> ApiProblem {
    ApiProblem::new(ErrorCode::BlobMissing, format!("the task's result is not available now: {error}"))
        .hint("try again when the devices that have it are online; `rc-node peers` shows which are offline")
}
