//! Results that are too long for a task's record and are stored as a blob. A single result is streamed into the answer;
//! where an answer holds many results, each is loaded as a whole.

use axum::body::Body;
use axum::http::header;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use futures_util::stream::{self, Stream, StreamExt};
use rc_node_engine::node::api::NodeApi;
use rc_node_model::api::ResultView;
use rc_node_model::problem::{ApiProblem, ErrorCode};
use rc_node_model::removal::files_removed;
use rc_node_model::reports::TaskReport;
use rc_node_store::blobs::{BlobError, BlobReader, BodyBlobs};
use rc_scheduler::BlobRef;
use serde_json::Value;

/// The fields that the blob holds; the other fields are in the record.
const IN_BODY: [&str; 6] = ["result", "stdout", "stderr", "truncated", "cut", "resource_usage"];

/// The blob that holds the body of a task's outcome, if there is one.
fn body_of(report: &TaskReport) -> Option<BlobRef> {
    report.outcome.as_ref().and_then(|outcome| BodyBlobs::of(&outcome.body).body)
}

/// Fails if the body was among the task's files, and those were removed.
pub(super) fn check_not_removed(report: &TaskReport) -> Result<(), ApiProblem> {
    if report.are_files_removed() && body_of(report).is_some() { Err(files_removed(report.id)) } else { Ok(()) }
}

/// Loads the whole result into the report, for answers with many results.
pub(super) async fn whole<N: NodeApi>(node: &N, report: &mut TaskReport) -> Result<(), ApiProblem> {
    check_not_removed(report)?;
    if let (Some(blob), Some(blobs), Some(outcome)) = (body_of(report), node.blobs(), &mut report.outcome) {
        let refs = BodyBlobs { body: None, ..BodyBlobs::of(&outcome.body) };
        let body = blobs.load(blob, blobs.payload_bytes_max().max(blob.bytes)).await.map_err(unreachable)?;
        outcome.body = rc_node_engine::driver::with_blobs(&refs, &body);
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
