//! Serves blobs to peers. A peer that does not read or sends nothing loses its stream; when too many ask at once, they
//! wait for their turn.

use super::search::{DROPOUT_MAX, FetchError};
use super::service::{BlobService, locked};
use super::traffic::ListedTransfer;
use super::tree::GROUP_BYTES;
use super::wire::{self, BlobWireRequest, BlobWireStatus};
use rc_node_base::network::PeerStream;
use rc_scheduler::{BlobHash, DeviceId};
use std::io;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::{Instant, timeout};

/// Time for a request to arrive, and between two requests for a group.
const ASK_TIME_MAX: Duration = Duration::from_secs(60);
/// Time for the peer to accept a piece. Its stream takes half a group at once, and a link may be as slow as 2 KiB/s.
const SEND_TIME_MAX: Duration = Duration::from_secs(64);
/// Bytes that are sent at once: few enough that every stream gets its turn before its peer gives it up.
const PIECE_BYTES: usize = 16 * 1024;

/// Time that a peer waits for its turn; less than it waits for an answer.
const TURN_TIME_MAX: Duration = Duration::from_secs(15);

/// Serves one stream to its end.
pub(super) async fn serve(blobs: BlobService, peer: DeviceId, mut stream: Box<dyn PeerStream>) {
    if let Err(error) = answer(&blobs, peer, &mut stream).await {
        tracing::debug!(%peer, %error, "a blob exchange failed");
    }
}

async fn in_time<T>(limit: Duration, what: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    timeout(limit, what).await.unwrap_or_else(|_| Err(io::Error::from(io::ErrorKind::TimedOut)))
}

async fn answer(blobs: &BlobService, peer: DeviceId, stream: &mut Box<dyn PeerStream>) -> io::Result<()> {
    match in_time(ASK_TIME_MAX, wire::read_request(stream)).await? {
        BlobWireRequest::Get { hash } => send_blob(blobs, peer, stream, hash).await,
        BlobWireRequest::Survey { count } => in_time(ASK_TIME_MAX, blobs.answer_survey(stream, count)).await,
        BlobWireRequest::HoldAll { bytes } => {
            let wanted = in_time(ASK_TIME_MAX, super::copies::read_blobs(stream, bytes)).await?;
            blobs.answer_hold_all(peer, stream, &wanted).await
        }
        BlobWireRequest::Hold { blob, wait } => {
            let held = timeout(wait, async {
                // The semaphore is never closed.
                let _turn = blobs.inner().holding.acquire().await;
                blobs.fetch(blob.hash, Some(blob.bytes), Some(peer), DROPOUT_MAX).await
            });
            let held = tokio::select! {
                held = held => held,
                // The peer sends nothing more, so this is the end of the stream: it no longer wants the copy.
                _ = stream.read_u8() => return Ok(()),
            };
            let status = match held {
                Ok(Ok(_)) => blobs.expect_task(&blob.hash).map_or(BlobWireStatus::Absent, |_| BlobWireStatus::Here),
                Ok(Err(FetchError { error, .. })) if error.is_full() => BlobWireStatus::Full,
                Ok(Err(FetchError { error, .. })) => {
                    tracing::debug!(%peer, blob = %blob.hash, %error, "cannot store a copy of a blob for a peer");
                    BlobWireStatus::Absent
                }
                Err(_) => BlobWireStatus::Absent,
            };
            wire::send_status(stream, status).await
        }
    }
}

async fn send_blob(
    blobs: &BlobService,
    peer: DeviceId,
    stream: &mut Box<dyn PeerStream>,
    hash: BlobHash,
) -> io::Result<()> {
    let Ok(_turn) = timeout(TURN_TIME_MAX, blobs.inner().serving.acquire()).await else {
        return wire::send_status(stream, BlobWireStatus::Busy).await;
    };
    let store = blobs.inner().store.clone();
    let Ok(mut opened) = blobs.blocking(move || store.read(&hash)).await else {
        return wire::send_status(stream, BlobWireStatus::Absent).await;
    };
    send(blobs, stream, &wire::head(opened.blob().bytes), &opened.list()).await?;
    let listed = ListedTransfer::new(blobs, opened.blob(), Some(peer));
    while let Some(group) = in_time(ASK_TIME_MAX, wire::read_ask(stream)).await? {
        locked(&blobs.inner().served).insert(peer, Instant::now());
        if group >= opened.groups() {
            return Err(io::Error::new(
                io::ErrorKind::InvalidData,
                "the requested group is beyond the end of the blob",
            ));
        }
        let read = move || {
            let data = opened.group(group);
            (opened, data)
        };
        let (back, data) = tokio::task::spawn_blocking(read).await.map_err(io::Error::other)?;
        opened = back;
        let data = data.as_deref().ok();
        send(blobs, stream, &wire::group_head(data), data.unwrap_or_default()).await?;
        listed.reached((group + 1) * GROUP_BYTES as u64);
        if data.is_some() && group + 1 == opened.groups() {
            blobs.inner().store.delivered(&hash);
        }
    }
    Ok(())
}

/// Sends a few bytes of the protocol, and then bytes of a blob. All bytes of blobs leave this device here.
async fn send(blobs: &BlobService, stream: &mut Box<dyn PeerStream>, head: &[u8], bytes: &[u8]) -> io::Result<()> {
    in_time(SEND_TIME_MAX, stream.write_all(head)).await?;
    for piece in bytes.chunks(PIECE_BYTES) {
        // The owner's limit waits outside the time that the peer has for the piece.
        blobs.inner().traffic.limiter.admit(piece.len()).await;
        in_time(SEND_TIME_MAX, stream.write_all(piece)).await?;
        blobs.inner().traffic.bytes_out.fetch_add(piece.len() as u64, Ordering::Relaxed);
    }
    in_time(SEND_TIME_MAX, stream.flush()).await
}
