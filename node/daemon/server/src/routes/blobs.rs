//! `/v1/blobs`: stores and serves large data as streams. A blob is removed with the tasks that use it, or after a while
//! if none does; `DELETE` only says that nobody waits for that.

use crate::body::{discard, ends_early, read_short};
use crate::large::chunks;
use crate::route_table::RouteTable;
use crate::state::AppState;
use axum::Json;
use axum::body::Body;
use axum::extract::{Path, State};
use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use futures_util::stream::TryStreamExt;
use rc_node_base::blobs::BlobError;
use rc_node_engine::handle::NodeApi;
use rc_node_model::api::{BlobList, BlobView, BlobsView, parse_json};
use rc_node_model::command::inline_files::InlineRoom;
use rc_node_model::problem::{ApiProblem, ErrorCode};
use rc_node_model::routes::{self, BLOBS_LISTED_MAX, BlobDraft};
use rc_node_store::blobs::BlobHolding;
use rc_node_store::blobs::BlobRepository;
use rc_scheduler::BlobHash;
use std::collections::HashMap;
use std::io;
use std::ops::Range;
use tokio_util::io::StreamReader;

pub(super) fn register<N: NodeApi>(table: &mut RouteTable<N>) {
    table.add(routes::BLOBS, list::<N>);
    table.add(routes::PUT_BLOB, put::<N>);
    table.add(routes::PUT_BLOB_BY_PUT, put::<N>);
    table.add(routes::PUT_DRAFT, put_draft::<N>);
    table.add(routes::MISSING_BLOBS, missing::<N>);
    table.add(routes::INLINE_ROOM, inline_room::<N>);
    table.add(routes::GET_BLOB, get::<N>);
    table.add(routes::RELEASE_BLOB, release::<N>);
}

/// The node's blob storage, or an error if it has none.
pub(super) fn of<N: NodeApi>(app: &AppState<N>) -> Result<&BlobRepository, ApiProblem> {
    app.node().blobs().ok_or_else(|| ApiProblem::new(ErrorCode::NoRoute, "this node does not store blobs"))
}

pub(super) async fn put<N: NodeApi>(
    State(app): State<AppState<N>>,
    headers: HeaderMap,
    body: Body,
) -> Result<(StatusCode, Json<BlobView>), ApiProblem> {
    let blobs = of(&app)?;
    let length = headers.get(header::CONTENT_LENGTH).and_then(|length| length.to_str().ok()?.parse().ok());
    // Only a pipe has no length, and it cannot be read twice.
    let _upload = length.is_none().then(|| app.delay_restart());
    app.examine().make_disk_room(length.unwrap_or(0)).await;

    let mut rest = body.into_data_stream();
    let mut broken = None;
    let source = (&mut rest).inspect_err(|error| broken = Some(ends_early(error)));
    let source = StreamReader::new(source.map_err(io::Error::other));
    match blobs.put_as(source, length, blobs.bytes_max(), headers.contains_key(routes::TRANSIENT_HEADER)).await {
        Ok(blob) => Ok((StatusCode::CREATED, Json(blob.into()))),
        Err(error) => {
            discard(&mut rest).await;
            let kept = Some(&error).filter(|error| error.is_full()).map(|_| blobs.describe_kept());
            let mut problem = ApiProblem::from(error);
            if let Some(kept) = kept.filter(|kept| !kept.is_empty()) {
                problem.detail = format!("{}; the store keeps {kept}", problem.detail).into();
            }
            Err(broken.unwrap_or(problem))
        }
    }
}

async fn put_draft<N: NodeApi>(State(app): State<AppState<N>>, body: Body) -> Result<Json<BlobView>, ApiProblem> {
    let draft = parse_json::<BlobDraft>(&read_short(body).await?)?;
    let taken = of(&app)?.put_draft(draft.name, draft.original.into()).await;
    let blob =
        taken.map_err(|error| ApiProblem::new(ErrorCode::BlobMissing, format!("cannot take the draft: {error}")))?;
    Ok(Json(blob.into()))
}

async fn missing<N: NodeApi>(State(app): State<AppState<N>>, body: Body) -> Result<Json<BlobList>, ApiProblem> {
    let blobs = of(&app)?;
    let mut asked = parse_json::<BlobList>(&read_short(body).await?)?;
    asked.blobs.retain(|hash| blobs.expect_task(hash).is_none());
    Ok(Json(asked))
}

async fn inline_room<N: NodeApi>(State(app): State<AppState<N>>) -> Json<InlineRoom> {
    Json(app.inline_room().await)
}

pub(super) async fn list<N: NodeApi>(State(app): State<AppState<N>>) -> Result<Json<BlobsView>, ApiProblem> {
    let blobs = of(&app)?;
    let view = with_reasons(BlobsView::new(&blobs.list(BLOBS_LISTED_MAX), blobs.stats()), &blobs.holdings());
    Ok(Json(BlobsView { payload_max_bytes: Some(blobs.payload_bytes_max()), ..view }))
}

pub(super) async fn get<N: NodeApi>(
    State(app): State<AppState<N>>,
    Path(hash): Path<String>,
    headers: HeaderMap,
) -> Result<Response, ApiProblem> {
    let hash = read_hash(&hash)?;
    let reader = loop {
        match of(&app)?.open_blob(hash, None).await {
            // A blob of another device passes through this device's disk.
            Err(BlobError::NoSpace { asked, .. }) if app.examine().make_disk_room(asked).await => {}
            opened => break opened?,
        }
    };
    let whole = reader.blob().bytes;
    let asked = headers.get(header::RANGE).and_then(|range| range.to_str().ok());
    let range = match asked.map(|text| part(text, whole)) {
        // Invalid and multiple ranges may be ignored (RFC 9110).
        None | Some(RequestedRange::Whole) => 0..whole,
        Some(RequestedRange::Range(range)) => range,
        Some(RequestedRange::Beyond) => {
            let text = format!("bytes */{whole}");
            let problem = ApiProblem::new(ErrorCode::Range, format!("the blob has {whole} bytes"));
            return Ok(([(header::CONTENT_RANGE, text)], problem).into_response());
        }
    };

    let length = range.end - range.start;
    let partial = length != whole;
    let content_range = format!("bytes {}-{}/{whole}", range.start, range.end.saturating_sub(1));
    let mut response = Body::from_stream(chunks(reader.part(range))).into_response();
    if partial {
        *response.status_mut() = StatusCode::PARTIAL_CONTENT;
    }

    let headers = response.headers_mut();
    let mut set = |name, text: String| {
        if let Ok(value) = HeaderValue::from_str(&text) {
            headers.insert(name, value);
        }
    };

    set(header::CONTENT_TYPE, "application/octet-stream".to_owned());
    set(header::ACCEPT_RANGES, "bytes".to_owned());
    set(header::ETAG, format!("\"{hash}\""));
    set(header::CONTENT_LENGTH, length.to_string());
    if partial {
        set(header::CONTENT_RANGE, content_range);
    }
    Ok(response)
}

/// Releases a blob on this device. A task that names it keeps it.
pub(super) async fn release<N: NodeApi>(
    State(app): State<AppState<N>>,
    Path(hash): Path<String>,
) -> Result<StatusCode, ApiProblem> {
    if of(&app)?.release(&read_hash(&hash)?) {
        return Ok(StatusCode::NO_CONTENT);
    }
    Err(ApiProblem::new(ErrorCode::BlobMissing, format!("blob {hash} is not on this device")))
}

pub(super) fn read_hash(text: &str) -> Result<BlobHash, ApiProblem> {
    text.parse().map_err(|error| ApiProblem::new(ErrorCode::InvalidRequest, format!("{error}")))
}

#[derive(Debug, PartialEq, Eq)]
enum RequestedRange {
    Whole,
    Range(Range<u64>),
    Beyond,
}

/// Parses a `Range` header: `bytes=0-9`, `bytes=10-` or `bytes=-5`.
fn part(text: &str, whole: u64) -> RequestedRange {
    let Some((from, to)) = text.trim().strip_prefix("bytes=").and_then(|text| text.split_once('-')) else {
        return RequestedRange::Whole;
    };

    let number = |text: &str| if text.is_empty() { Some(None) } else { text.trim().parse::<u64>().ok().map(Some) };
    match (number(from), number(to)) {
        (Some(Some(from)), Some(to)) => {
            let end = to.map_or(whole, |to| to.saturating_add(1).min(whole));
            match from {
                from if from >= whole => RequestedRange::Beyond,
                from if from < end => RequestedRange::Range(from..end),
                _ => RequestedRange::Whole,
            }
        }
        (Some(None), Some(Some(0))) => RequestedRange::Beyond,
        (Some(None), Some(Some(last))) => RequestedRange::Range(whole.saturating_sub(last)..whole),
        _ => RequestedRange::Whole,
    }
}

/// Adds the reason why each blob is there.
fn with_reasons(mut list: BlobsView, holdings: &[BlobHolding]) -> BlobsView {
    let reason =
        |holding: &BlobHolding| match holding.tasks.first().copied().and_then(rc_node_checkpoint::SnapshotOwner::of) {
            Some(owner) => (owner.word(), owner.word()),
            None => (holding.used_as.word(), holding.used_as.words()),
        };
    let uses: HashMap<_, _> = holdings.iter().map(|holding| (holding.blob.hash, reason(holding))).collect();
    for view in &mut list.blobs {
        let used_as = view.blob.parse().ok().and_then(|hash: BlobHash| uses.get(&hash));
        let (word, words) = used_as.copied().unwrap_or(("member", "part of a directory"));
        view.reason = Some(word.to_owned());
        view.reason_text = Some(words.to_owned());
    }
    list
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_are_read_as_the_standard_says() {
        for (text, part_of_100) in [
            ("bytes=0-9", RequestedRange::Range(0..10)),
            ("bytes=90-", RequestedRange::Range(90..100)),
            ("bytes=90-1000", RequestedRange::Range(90..100)),
            ("bytes=-5", RequestedRange::Range(95..100)),
            ("bytes=-500", RequestedRange::Range(0..100)),
            ("bytes=100-", RequestedRange::Beyond),
            ("bytes=-0", RequestedRange::Beyond),
            ("bytes=9-3", RequestedRange::Whole),
            ("bytes=a-3", RequestedRange::Whole),
            ("bytes=0-3,5-7", RequestedRange::Whole),
            ("lines=0-3", RequestedRange::Whole),
            ("bytes=-", RequestedRange::Whole),
        ] {
            assert_eq!(part(text, 100), part_of_100, "{text}");
        }
    }
}
