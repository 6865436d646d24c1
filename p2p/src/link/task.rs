//! Runs one link: reports `Up`, moves frames in both directions, reports `Down`.
//!
//! The task itself puts `Up`, the frames and `Down` into the inbox, and the next link to the same peer starts only
//! after this task has ended. This keeps their order, and a replaced stream cannot deliver anything late. Does not
//! know why the link was opened or what follows.

use std::{
    io,
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};

use bytes::Bytes;
use futures::{AsyncReadExt, AsyncWriteExt, future::join, io::BufReader};
use libp2p::{Multiaddr, PeerId, Stream, swarm::ConnectionId};
use tokio::{
    sync::{mpsc, oneshot},
    time::{sleep, timeout},
};

use super::{
    frame,
    queue::{LinkCounters, ReplyExpectation},
};
use crate::event::{NetworkEvent, RejectReason};
use crate::inbox::EventSender;
use crate::stats::count;

/// Small frames that are waiting are written together, up to about this many bytes.
const BATCH_BYTES: usize = 64 << 10;
/// Frames of this size or larger are written separately: copying one would cost more than a second write.
const COPY_BYTES_MAX: usize = 16 << 10;
const READ_BUFFER_BYTES: usize = 16 << 10;
/// Time for the last frames to be written on shutdown.
const DRAIN_TIMEOUT: Duration = Duration::from_millis(500);

/// Everything one link needs.
pub(crate) struct LinkTask {
    pub(crate) peer: PeerId,
    pub(crate) address: Multiaddr,
    pub(crate) connection: ConnectionId,
    pub(crate) stream: Stream,
    pub(crate) frames: mpsc::Receiver<Bytes>,
    pub(crate) counters: Arc<LinkCounters>,
    pub(crate) inbox: EventSender,
    pub(crate) frame_bytes_max: usize,
    pub(crate) silence_max: Option<Duration>,
    pub(crate) activity: mpsc::Sender<LinkActivity>,
    pub(crate) stop: oneshot::Receiver<LinkStopMode>,
    pub(crate) ended: mpsc::Sender<LinkEnded>,
}

/// How to end a link.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LinkStopMode {
    /// At once; queued frames are lost.
    Now,
    /// After the queued frames have been written.
    Drain,
}

/// Whether frames arrive over a link.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LinkHealth {
    /// An answer of the peer is overdue.
    Silent,
    /// Frames arrive again.
    Responsive,
}

/// Reports that a link has gone silent, or that frames arrive again.
#[derive(Debug)]
pub(crate) struct LinkActivity {
    pub(crate) peer: PeerId,
    pub(crate) health: LinkHealth,
}

/// Reports the end of a link, after its `Down`.
#[derive(Debug)]
pub(crate) struct LinkEnded {
    pub(crate) peer: PeerId,
    pub(crate) connection: ConnectionId,
}

enum LinkEndCause {
    Closed,
    FrameTooLarge,
    /// The caller has dropped its end of the inbox.
    CallerGone,
}

impl LinkTask {
    pub(crate) async fn run(self) {
        let Self { peer, address, connection, stream, mut frames, counters, inbox, .. } = self;
        let Self { frame_bytes_max, silence_max, activity, mut stop, ended, .. } = self;

        let up = NetworkEvent::Up { peer, address: address.clone() };
        if inbox.send_event(up).await.is_ok() {
            let (reader, mut writer) = stream.split();
            let reader = BufReader::with_capacity(READ_BUFFER_BYTES, reader);
            let end = {
                let silence = SilenceDetector { peer, max: silence_max, activity, answer: &counters.answer };
                let read = read(reader, peer, frame_bytes_max, &counters, &inbox, &silence);
                let write = write(&mut writer, &mut frames, &counters);
                tokio::pin!(read, write);
                tokio::select! {
                    // The event loop sends the stop order and then closes the queue, which ends `write`. If both are
                    // ready, the order has to be seen first, because it says whether to drain.
                    biased;
                    order = &mut stop => {
                        if order == Ok(LinkStopMode::Drain) {
                            // The senders are gone, so the writer ends after the last frame, and the peer ends its
                            // side when it has read that frame. Closing earlier could make TCP discard data in
                            // transit.
                            let _ = timeout(DRAIN_TIMEOUT, join(write, read)).await;
                        }
                        LinkEndCause::Closed
                    }
                    end = &mut read => end,
                    result = &mut write => {
                        // `Ok` means that the queue was closed just after `stop` was polled above. The order is sent
                        // before the queue is closed, so this `await` returns at once.
                        if result.is_ok() && (&mut stop).await == Ok(LinkStopMode::Drain) {
                            let _ = timeout(DRAIN_TIMEOUT, read).await;
                        }
                        LinkEndCause::Closed
                    }
                }
            };

            // Closing the queue makes senders fail at once, instead of queueing frames that nobody writes.
            frames.close();
            drop(writer);

            // The sends below fail only if the caller or the event loop is gone, and then nobody needs the news.
            if matches!(end, LinkEndCause::FrameTooLarge) {
                let _ = inbox.send_event(NetworkEvent::Rejected { address, reason: RejectReason::FrameTooLarge }).await;
            }
            if !matches!(end, LinkEndCause::CallerGone) {
                let _ = inbox.send_event(NetworkEvent::Down { peer }).await;
            }
        }

        let _ = ended.send(LinkEnded { peer, connection }).await;
    }
}

/// Notices when a peer does not answer.
struct SilenceDetector<'a> {
    peer: PeerId,
    max: Option<Duration>,
    activity: mpsc::Sender<LinkActivity>,
    answer: &'a ReplyExpectation,
}

impl SilenceDetector<'_> {
    /// Awaits `next`, the beginning of the next frame. If an answer of the peer becomes overdue meanwhile, reports the
    /// link as silent, and as responsive again when `next` completes.
    async fn watch<T>(&self, next: impl Future<Output = T>) -> T {
        let Some(max) = self.max else { return next.await };
        tokio::pin!(next);
        let overdue = async {
            self.answer.due().await;
            sleep(max).await;
        };

        tokio::select! {
            biased;
            next = &mut next => return next,
            () = overdue => {}
        }

        // A full channel means that many peers are silent, so a new connection to this peer can wait.
        let _ = self.activity.try_send(LinkActivity { peer: self.peer, health: LinkHealth::Silent });
        let next = next.await;
        let _ = self.activity.try_send(LinkActivity { peer: self.peer, health: LinkHealth::Responsive });
        next
    }
}

async fn read<R>(
    mut reader: R,
    peer: PeerId,
    frame_bytes_max: usize,
    counters: &LinkCounters,
    inbox: &EventSender,
    silence: &SilenceDetector<'_>,
) -> LinkEndCause
where
    R: futures::AsyncRead + Unpin,
{
    loop {
        let length = match silence.watch(frame::read_length(&mut reader)).await {
            Ok(Some(length)) => length,
            Ok(None) => return LinkEndCause::Closed,
            Err(error) => {
                tracing::debug!(%peer, %error, "link lost");
                return LinkEndCause::Closed;
            }
        };
        silence.answer.arrived();

        if length > frame_bytes_max {
            tracing::warn!(%peer, length, frame_bytes_max, "link closed: the peer announced a frame above the limit");
            return LinkEndCause::FrameTooLarge;
        }

        let Ok(permit) = inbox.reserve_bytes(length).await else {
            return LinkEndCause::CallerGone;
        };
        let body = match frame::read_body(&mut reader, length).await {
            Ok(body) => body,
            Err(error) => {
                tracing::debug!(%peer, %error, "link lost within a frame");
                return LinkEndCause::Closed;
            }
        };

        count(&counters.frames_in);
        counters.bytes_in.fetch_add(length as u64, Relaxed);
        if inbox.send_frame(peer, body, permit).await.is_err() {
            return LinkEndCause::CallerGone;
        }
    }
}

/// Writes frames until the senders are gone or the stream fails. Frames queued during one write are sent together in
/// the next.
async fn write<W>(writer: &mut W, frames: &mut mpsc::Receiver<Bytes>, counters: &LinkCounters) -> io::Result<()>
where
    W: futures::AsyncWrite + Unpin,
{
    let mut batch = Vec::with_capacity(1024);
    while let Some(first) = frames.recv().await {
        let mut next = Some(first);
        let mut written = 0;
        while let Some(frame) = next.take() {
            written += frame.len();
            frame::put_header(&mut batch, frame.len());
            if frame.len() >= COPY_BYTES_MAX {
                write_with_priority(writer, &batch).await?;
                batch.clear();
                write_with_priority(writer, &frame).await?;
            } else {
                batch.extend_from_slice(&frame);
            }

            if batch.len() < BATCH_BYTES {
                next = frames.try_recv().ok();
            }
        }

        write_with_priority(writer, &batch).await?;
        batch.clear();
        counters.queued.fetch_sub(written, Relaxed);
        if frames.is_empty() {
            writer.flush().await?;
        }
    }

    writer.flush().await?;
    writer.close().await
}

/// Writes all bytes, with priority over the other streams of the connection.
///
/// The streams take turns, and on a slow connection our multiplexer cuts ordinary writes into small pieces. It does not
/// cut vectored writes. So the link uses `write_vectored` even for a single slice, and sends more in each turn.
async fn write_with_priority(writer: &mut (impl futures::AsyncWrite + Unpin), mut bytes: &[u8]) -> io::Result<()> {
    while !bytes.is_empty() {
        match writer.write_vectored(&[io::IoSlice::new(bytes)]).await? {
            0 => return Err(io::ErrorKind::WriteZero.into()),
            written => bytes = &bytes[written..],
        }
    }
    Ok(())
}
