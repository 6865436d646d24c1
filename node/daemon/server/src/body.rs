//! Reads a request's body with a size limit that depends on whether it holds one task or many.

use axum::body::{Body, BodyDataStream, to_bytes};
use axum::http::{HeaderMap, header};
use futures_util::{StreamExt, stream};
use http_body_util::BodyExt;
use rc_node_base::blocking::compute;
use rc_node_base::text::{self, NotText};
use rc_node_model::api::parse_json;
use rc_node_model::problem::{ApiProblem, ErrorCode, LARGE_HINT, MANY_HINT};
use serde::de::DeserializeOwned;
use std::time::Duration;

/// Longest part of a single task's body besides its payload, in bytes.
const REST_BYTES_MAX: usize = 1024 * 1024;
/// Longest body with an array of tasks, in bytes; a longer single payload raises it.
const MANY_BYTES_MAX: usize = 64 * 1024 * 1024;
/// Longest body that holds a few words, in bytes.
const SHORT_BYTES_MAX: usize = 16 * 1024;
/// Largest buffer that is allocated before data has arrived.
const START_BYTES_MAX: usize = 2 * 1024 * 1024;
/// How much of a refused body is still read, so that a client that reads only after writing gets the answer.
const DISCARD_BYTES_MAX: usize = 512 * 1024 * 1024;
const DISCARD_TIME_MAX: Duration = Duration::from_secs(10);

/// Reads the body as UTF-8, or refuses it if it is too large; `payload_bytes_max` is the longest payload of a task.
pub(super) async fn read(headers: &HeaderMap, body: Body, payload_bytes_max: u64) -> Result<Vec<u8>, ApiProblem> {
    read_if(headers, body, payload_bytes_max, is_list).await
}

/// Reads the body of a batch or a flow, which can be too large as a whole even if no task is.
pub(super) async fn read_many(headers: &HeaderMap, body: Body, payload_bytes_max: u64) -> Result<Vec<u8>, ApiProblem> {
    read_if(headers, body, payload_bytes_max, |_| true).await
}

/// Reads a body that holds a few words.
pub(super) async fn read_short(body: Body) -> Result<Vec<u8>, ApiProblem> {
    let read = to_bytes(body, SHORT_BYTES_MAX).await;
    let why = |error: axum::Error| format!("cannot read the body, which may have {SHORT_BYTES_MAX} bytes: {error}");
    decoded(read.map_err(|error| ApiProblem::new(ErrorCode::InvalidRequest, why(error)))?.into())
}

/// Parses a short body of JSON, which may be empty.
pub(super) async fn read_or_default<T: DeserializeOwned + Default>(body: Body) -> Result<T, ApiProblem> {
    match read_short(body).await?.trim_ascii() {
        b"" => Ok(T::default()),
        text => Ok(parse_json(text)?),
    }
}

/// `has_many` tells from its beginning whether the body has many tasks.
async fn read_if(
    headers: &HeaderMap,
    mut body: Body,
    payload_bytes_max: u64,
    has_many: fn(&[u8]) -> bool,
) -> Result<Vec<u8>, ApiProblem> {
    let one = usize::try_from(payload_bytes_max).unwrap_or(usize::MAX).saturating_add(REST_BYTES_MAX);
    let many = MANY_BYTES_MAX.max(one);
    let too_large = |has_many| if has_many { many_too_large(many) } else { one_too_large(payload_bytes_max) };

    let announced = headers.get(header::CONTENT_LENGTH).and_then(|length| length.to_str().ok()?.parse::<usize>().ok());
    let waits = headers.contains_key(header::EXPECT);
    if waits && announced.is_some_and(|length| length > many) {
        return Err(too_large(has_many(&[])));
    }

    let mut bytes = Vec::with_capacity(announced.unwrap_or(0).min(START_BYTES_MAX));
    while let Some(frame) = body.frame().await {
        let frame = frame.map_err(|error| ends_early(&error))?;
        if let Some(data) = frame.data_ref() {
            bytes.extend_from_slice(data);
        }
        let has_many = has_many(&bytes);
        if bytes.len() > if has_many { many } else { one } {
            drop(bytes);
            discard(&mut body.into_data_stream()).await;
            return Err(too_large(has_many));
        }
    }

    compute(bytes.len(), || decoded(bytes))
}

fn one_too_large(payload_bytes_max: u64) -> ApiProblem {
    let why = format!(
        "the body is longer than a task may be: its payload has at most {payload_bytes_max} bytes here (--payload-max-bytes)"
    );
    ApiProblem::new(ErrorCode::TooLarge, why).hint(LARGE_HINT)
}

fn many_too_large(bytes_max: usize) -> ApiProblem {
    let why = format!("the body is longer than {bytes_max} bytes, the limit for many tasks");
    ApiProblem::new(ErrorCode::TooLarge, why).hint(MANY_HINT)
}

/// The same body, which fails when its client sends nothing for this long.
pub(super) fn with_pauses_up_to(limit: Duration, body: Body) -> Body {
    let parts = stream::unfold(body.into_data_stream(), move |mut rest| async move {
        let part = tokio::time::timeout(limit, rest.next()).await;
        Some((part.unwrap_or_else(|late| Some(Err(axum::Error::new(late))))?, rest))
    });
    Body::from_stream(parts.fuse())
}

/// The client has not sent all of the body.
pub(super) fn ends_early(error: &axum::Error) -> ApiProblem {
    ApiProblem::new(ErrorCode::InvalidRequest, format!("the body ends early: {error}"))
}

/// The body as UTF-8 without a byte-order mark, as the JSON parsers need it.
fn decoded(bytes: Vec<u8>) -> Result<Vec<u8>, ApiProblem> {
    let refused =
        |error: NotText| ApiProblem::new(ErrorCode::InvalidRequest, format!("`body`: {error}")).hint(error.hint());
    text::decode(bytes).map(String::into_bytes).map_err(refused)
}

fn is_list(bytes: &[u8]) -> bool {
    text::first_sign(bytes) == Some(b'[')
}

/// Reads and drops the rest of a body, within limits, because a client that still writes does not read the answer.
pub(super) async fn discard(rest: &mut BodyDataStream) {
    let mut left = DISCARD_BYTES_MAX;
    let drain = async {
        while let Some(Ok(data)) = rest.next().await {
            match left.checked_sub(data.len()) {
                Some(rest) => left = rest,
                None => return,
            }
        }
    };
    // After the time limit the answer is sent anyway, and the connection closes.
    let _ = tokio::time::timeout(DISCARD_TIME_MAX, drain).await;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_compressed_body_is_called_compressed() {
        let refused = decoded(vec![0x1f, 0x8b, 8, 0]).unwrap_err();
        assert_eq!(&*refused.detail, "`body`: this is compressed with gzip, not text");
    }

    #[tokio::test(start_paused = true)]
    async fn a_body_may_take_any_time_but_not_pause_for_long() {
        for (pause, arrives) in [(9, true), (11, false)] {
            let parts = stream::iter(0..5).then(move |_| async move {
                tokio::time::sleep(Duration::from_secs(pause)).await;
                Ok::<_, std::io::Error>("x")
            });
            let body = with_pauses_up_to(Duration::from_secs(10), Body::from_stream(parts));
            assert_eq!(read(&HeaderMap::new(), body, 0).await.is_ok(), arrives);
        }
    }

    #[tokio::test]
    async fn a_batch_that_is_too_large_is_split_and_a_task_becomes_a_blob() {
        let body = |bytes: usize| Body::from(format!("{{{}", " ".repeat(bytes)));
        let hint = |result: Result<Vec<u8>, ApiProblem>| result.unwrap_err().hint.unwrap_or_default();
        let headers = HeaderMap::new();
        assert_eq!(&*hint(read_many(&headers, body(MANY_BYTES_MAX), 0).await), MANY_HINT);
        assert_eq!(&*hint(read(&headers, body(REST_BYTES_MAX), 0).await), LARGE_HINT);
        assert!(read_many(&headers, body(REST_BYTES_MAX), 0).await.is_ok(), "its tasks may all be short");
    }
}
