//! Reads a response body: short text becomes part of the result, anything else is streamed into a blob.

use std::io;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use futures_util::stream;
use futures_util::{Stream, StreamExt};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use rc_scheduler::BlobRef;
use tokio_util::io::StreamReader;

use rc_node_handler::TaskContext;
use rc_node_model::task::error::{ErrorClass, TaskError};

/// Longest body that is part of the result, bytes.
const TEXT_BYTES_MAX: usize = 1 << 20;

/// Longest body that is accepted, bytes.
const BODY_BYTES_MAX: u64 = 1 << 30;

/// A response body.
#[derive(Debug)]
pub(super) enum ResponseContent {
    Text(String),
    Blob(BlobRef),
}

/// Reads a body to its end.
pub(super) async fn read(ctx: &TaskContext, body: &mut Incoming) -> Result<ResponseContent, TaskError> {
    let mut chunks = Box::pin(chunks(body).fuse());
    let mut start = Vec::new();
    while start.len() <= TEXT_BYTES_MAX {
        match chunks.next().await {
            Some(chunk) => start.extend_from_slice(&chunk.map_err(broken)?),
            None if start.len() as u64 > ctx.limits().file_bytes_max => break,
            None => match String::from_utf8(start) {
                Ok(text) => return Ok(ResponseContent::Text(text)),
                Err(other) => {
                    start = other.into_bytes();
                    break;
                }
            },
        }
    }

    // Keeps the reason for a failure, because the blob store only reports that its source failed.
    let failed: Arc<OnceLock<TaskError>> = Arc::default();
    let told = Arc::clone(&failed);
    let mut total = 0_u64;
    let bytes_max = ctx.limits().file_bytes_max.min(BODY_BYTES_MAX);
    let by = if bytes_max < BODY_BYTES_MAX { " (--max-file-size)" } else { "" };

    let bounded = stream::once(async { Ok(Bytes::from(start)) }).chain(chunks).map(move |chunk| {
        let chunk = chunk.map_err(broken).and_then(|chunk: Bytes| {
            total += chunk.len() as u64;
            let long = || TaskError::task(format!("the response body is longer than {bytes_max} bytes{by}"));
            (total <= bytes_max).then_some(chunk).ok_or_else(long)
        });
        chunk.map_err(|error| {
            let text = error.message.clone();
            // Keeps the first error.
            let _ = told.set(error);
            io::Error::other(text)
        })
    });

    let stored = ctx.put_blob(StreamReader::new(Box::pin(bounded))).await;
    stored.map(ResponseContent::Blob).map_err(|error| failed.get().cloned().unwrap_or(error))
}

fn chunks(body: &mut Incoming) -> impl Stream<Item = Result<Bytes, hyper::Error>> + Send + '_ {
    stream::unfold(body, |body| async move {
        loop {
            match body.frame().await? {
                Ok(frame) => {
                    // Skips trailers.
                    if let Ok(data) = frame.into_data() {
                        return Some((Ok(data), body));
                    }
                }
                Err(error) => return Some((Err(error), body)),
            }
        }
    })
}

fn broken(error: hyper::Error) -> TaskError {
    TaskError::new(ErrorClass::NetworkError, format!("the response body ended early: {error}"))
}
