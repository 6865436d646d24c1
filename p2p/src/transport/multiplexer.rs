//! The multiplexer: yamux, with a limit on the streams that this node opens.
//!
//! Yamux closes the whole connection when a stream exceeds the limit of either side. Therefore each node opens fewer
//! streams than its peer accepts; a request for one more waits until another has ended.
//!
//! Yamux does not tell its streams when this node closes the connection, so their readers and writers would wait for
//! ever. This module gives them an error instead.

use std::{
    io::{self, IoSlice, IoSliceMut},
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::SeqCst},
    },
    task::{Context, Poll, ready},
};

use futures::{
    AsyncRead, AsyncWrite, FutureExt,
    channel::oneshot,
    future::{self, FusedFuture, Ready, Shared},
    task::AtomicWaker,
};
use libp2p::{
    core::{
        UpgradeInfo,
        muxing::{StreamMuxer, StreamMuxerEvent},
        upgrade::{InboundConnectionUpgrade, OutboundConnectionUpgrade},
    },
    yamux,
};

use super::send_queue::{FrameLimit, UnbufferedConnection};

/// Yamux between nodes of 0.8.0 or later, which do not ask each other for their release. A
/// [`RELEASE_MIN`](crate::RELEASE_MIN) above 0.8.0 needs a new name here, and this one joins [`ASKED_PROTOCOLS`].
const RECENT_PROTOCOL: &str = "/rcnode/0.8/yamux";
/// Yamux with a peer that has to be asked for its release. The second name only serves to tell the user which device
/// needs an upgrade: no admitted release prefers it.
pub(super) const ASKED_PROTOCOLS: [&str; 2] = ["/rcnode/yamux/2048", "/yamux/1.0.0"];

/// Streams of one connection that yamux allows, opened by either side. Far more than both sides open, because a stream
/// counts until both have dropped it, and a busy peer does that late.
const ACCEPTED_MAX: usize = 2048;
/// Streams that this node has open at once on one connection.
const OPEN_MAX: usize = 256;

/// The negotiation of the multiplexer.
#[derive(Clone)]
pub(super) struct MuxerUpgrade {
    config: yamux::Config,
    /// In order of preference.
    protocols: Vec<&'static str>,
}

impl MuxerUpgrade {
    pub(super) fn new() -> Self {
        Self::offering([RECENT_PROTOCOL].into_iter().chain(ASKED_PROTOCOLS).collect())
    }

    pub(super) fn offering(protocols: Vec<&'static str>) -> Self {
        let mut config = yamux::Config::default();
        config.set_max_num_streams(ACCEPTED_MAX);
        Self { config, protocols }
    }
}

impl UpgradeInfo for MuxerUpgrade {
    type Info = &'static str;
    type InfoIter = Vec<Self::Info>;

    fn protocol_info(&self) -> Self::InfoIter {
        self.protocols.clone()
    }
}

type YamuxMuxer<C> = BoundedMuxer<yamux::Muxer<UnbufferedConnection<C>>>;

impl<C: AsyncRead + AsyncWrite + Send + Unpin + 'static> InboundConnectionUpgrade<C> for MuxerUpgrade {
    type Output = YamuxMuxer<C>;
    type Error = io::Error;
    type Future = Ready<Result<YamuxMuxer<C>, io::Error>>;

    fn upgrade_inbound(self, connection: C, agreed: &'static str) -> Self::Future {
        let limit = FrameLimit::default();
        let muxer =
            self.config.upgrade_inbound(UnbufferedConnection::new(connection, limit.clone()), agreed).into_inner();
        future::ready(muxer.map(|muxer| BoundedMuxer::new(muxer, agreed, limit)))
    }
}

impl<C: AsyncRead + AsyncWrite + Send + Unpin + 'static> OutboundConnectionUpgrade<C> for MuxerUpgrade {
    type Output = YamuxMuxer<C>;
    type Error = io::Error;
    type Future = Ready<Result<YamuxMuxer<C>, io::Error>>;

    fn upgrade_outbound(self, connection: C, agreed: &'static str) -> Self::Future {
        let limit = FrameLimit::default();
        let muxer =
            self.config.upgrade_outbound(UnbufferedConnection::new(connection, limit.clone()), agreed).into_inner();
        future::ready(muxer.map(|muxer| BoundedMuxer::new(muxer, agreed, limit)))
    }
}

/// The streams that this node has opened on one connection.
#[derive(Default)]
struct OpenStreams {
    count: AtomicUsize,
    /// The task that waits to open a stream.
    waiting: AtomicWaker,
}

impl OpenStreams {
    /// Whether this node has to wait before it opens another stream.
    fn is_full(&self) -> bool {
        self.count.load(SeqCst) >= OPEN_MAX
    }
}

/// Opens a limited number of streams; a request for one more stays pending.
pub(super) struct BoundedMuxer<M> {
    inner: M,
    protocol: &'static str,
    limit: FrameLimit,
    open: Arc<OpenStreams>,
    gone: ConnectionClosed,
    /// Completes `gone` when it is dropped.
    _alive: oneshot::Sender<()>,
}

impl<M> BoundedMuxer<M> {
    fn new(inner: M, protocol: &'static str, limit: FrameLimit) -> Self {
        let (alive, gone) = oneshot::channel();
        Self { inner, protocol, limit, open: Arc::default(), gone: ConnectionClosed(gone.shared()), _alive: alive }
    }

    /// Whether the negotiation has proven that the peer's release is recent enough.
    pub(super) fn is_peer_recent(&self) -> bool {
        self.protocol == RECENT_PROTOCOL
    }

    fn wrap<S>(&self, stream: S, permit: Option<StreamPermit>) -> CountedStream<S> {
        CountedStream {
            stream,
            limit: self.limit.clone(),
            reader: self.gone.clone(),
            writer: self.gone.clone(),
            _permit: permit,
        }
    }
}

impl<M: StreamMuxer + Unpin> StreamMuxer for BoundedMuxer<M>
where
    M::Substream: Unpin,
{
    type Substream = CountedStream<M::Substream>;
    type Error = M::Error;

    fn poll_inbound(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<Self::Substream, M::Error>> {
        let stream = ready!(Pin::new(&mut self.inner).poll_inbound(cx))?;
        Poll::Ready(Ok(self.wrap(stream, None)))
    }

    fn poll_outbound(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<Self::Substream, M::Error>> {
        if self.open.is_full() {
            self.open.waiting.register(cx.waker());
            // The limit is checked again, because a stream may have ended before the waker was registered.
            if self.open.is_full() {
                return Poll::Pending;
            }
        }
        let stream = ready!(Pin::new(&mut self.inner).poll_outbound(cx))?;
        Poll::Ready(Ok(self.wrap(stream, Some(StreamPermit::new(&self.open)))))
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<(), M::Error>> {
        Pin::new(&mut self.inner).poll_close(cx)
    }

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<StreamMuxerEvent, M::Error>> {
        Pin::new(&mut self.inner).poll(cx)
    }
}

/// Wakes one task when the connection is gone.
#[derive(Clone)]
struct ConnectionClosed(Shared<oneshot::Receiver<()>>);

impl ConnectionClosed {
    /// Turns a wait on a connection that is gone into an error.
    fn end_wait<T>(&mut self, polled: Poll<io::Result<T>>, cx: &mut Context<'_>) -> Poll<io::Result<T>> {
        if polled.is_pending() && (self.0.is_terminated() || self.0.poll_unpin(cx).is_ready()) {
            return Poll::Ready(Err(io::ErrorKind::ConnectionAborted.into()));
        }
        polled
    }
}

/// A stream of the connection. If this node has opened it, it counts against the limit until it is dropped.
pub(super) struct CountedStream<S> {
    stream: S,
    limit: FrameLimit,
    // One for each direction, because different tasks may read and write, and each of them has to be woken.
    reader: ConnectionClosed,
    writer: ConnectionClosed,
    // Declared last, so that the stream is dropped before its permit is released.
    _permit: Option<StreamPermit>,
}

struct StreamPermit(Arc<OpenStreams>);

impl StreamPermit {
    fn new(open: &Arc<OpenStreams>) -> Self {
        open.count.fetch_add(1, SeqCst);
        Self(Arc::clone(open))
    }
}

impl Drop for StreamPermit {
    fn drop(&mut self) {
        self.0.count.fetch_sub(1, SeqCst);
        self.0.waiting.wake();
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for CountedStream<S> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<usize>> {
        let polled = Pin::new(&mut self.stream).poll_read(cx, buffer);
        self.reader.end_wait(polled, cx)
    }

    fn poll_read_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffers: &mut [IoSliceMut<'_>],
    ) -> Poll<io::Result<usize>> {
        let polled = Pin::new(&mut self.stream).poll_read_vectored(cx, buffers);
        self.reader.end_wait(polled, cx)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for CountedStream<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let frame = self.limit.first_frame(bytes);
        let polled = Pin::new(&mut self.stream).poll_write(cx, frame);
        self.writer.end_wait(polled, cx)
    }

    /// Ignores the [`FrameLimit`]. Only the link, the stream that carries the messages to a peer, uses vectored writes.
    /// Yamux sends one frame of each stream in turn, so longer frames give the link a larger share than a file transfer.
    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let polled = Pin::new(&mut self.stream).poll_write_vectored(cx, slices);
        self.writer.end_wait(polled, cx)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_close(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::{AsyncReadExt, TryStreamExt, io::Cursor, task::noop_waker};

    struct Endless;

    type Memory = Cursor<Vec<u8>>;

    impl StreamMuxer for Endless {
        type Substream = Memory;
        type Error = io::Error;

        fn poll_inbound(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<Memory>> {
            Poll::Ready(Ok(Cursor::default()))
        }
        fn poll_outbound(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<Memory>> {
            Poll::Ready(Ok(Cursor::default()))
        }
        fn poll_close(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
            Poll::Ready(Ok(()))
        }
        fn poll(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<StreamMuxerEvent>> {
            Poll::Pending
        }
    }

    /// Opens streams until the multiplexer makes the caller wait.
    fn open_all(muxer: &mut BoundedMuxer<Endless>) -> Vec<CountedStream<Memory>> {
        let waker = noop_waker();
        let mut cx = Context::from_waker(&waker);
        let mut streams = Vec::new();
        while let Poll::Ready(stream) = Pin::new(&mut *muxer).poll_outbound(&mut cx) {
            streams.push(stream.unwrap());
        }
        streams
    }

    #[test]
    fn both_sides_together_stay_below_the_limit_of_each() {
        let mut muxer = BoundedMuxer::new(Endless, RECENT_PROTOCOL, FrameLimit::default());
        let mut streams = open_all(&mut muxer);
        assert!(streams.len() * 2 < ACCEPTED_MAX);
        streams.truncate(streams.len() - 3);
        assert_eq!(open_all(&mut muxer).len(), 3, "as many as have ended");
    }

    #[tokio::test]
    async fn a_reader_is_woken_when_the_connection_is_gone() {
        let muxer = BoundedMuxer::new(Endless, RECENT_PROTOCOL, FrameLimit::default());
        let mut stream = muxer.wrap(futures::stream::pending::<io::Result<Vec<u8>>>().into_async_read(), None);
        let reader = tokio::spawn(async move { [stream.read(&mut [0]).await, stream.read(&mut [0]).await] });
        tokio::task::yield_now().await;
        assert!(!reader.is_finished());
        drop(muxer);
        tokio::task::yield_now().await;
        assert!(reader.is_finished());
        assert!(reader.await.unwrap().iter().all(Result::is_err));
    }

    #[test]
    fn the_release_that_the_recent_protocol_proves_is_admitted() {
        assert!(!crate::is_outdated("0.8.0"));
    }
}
