//! Keeps the queues of a connection short, so that small messages, such as heartbeats, overtake large files on a slow link.
//!
//! Three layers queue bytes, together many seconds' worth at 1 Mbit/s. Yamux queues eleven frames of each stream, and
//! sends each in its turn, even after the stream was dropped. Noise queues 192 KiB, and the kernel half a megabyte.

use std::{
    io,
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    task::{Context, Poll, ready},
    time::Duration,
};

use futures::{AsyncRead, AsyncWrite};
use libp2p::tcp::tokio::TcpStream;
use tokio::time::Instant;

/// The bytes of a stream that fit into one Ethernet packet, behind the headers of IPv6, TCP, Noise and yamux.
const PACKET_BYTES: usize = 1398;
/// The time that a frame may take on the link, unless it is a single packet.
const FRAME_TIME: Duration = Duration::from_millis(2);
/// The time over which the rate of a link is averaged. Only the time in which the socket blocks counts, so an idle
/// period does not make a link look slow.
const RATE_TIME: Duration = Duration::from_millis(100);
/// An upper bound on the size of the frames that yamux writes.
const FRAME_BYTES_MAX: f64 = 17_000.0;

/// The longest frame that the streams of one connection write now.
#[derive(Clone, Default)]
pub(super) struct FrameLimit {
    packets: Arc<AtomicUsize>,
}

impl FrameLimit {
    /// The part of `bytes` that makes the next frame.
    pub(super) fn first_frame<'a>(&self, bytes: &'a [u8]) -> &'a [u8] {
        &bytes[..bytes.len().min(self.packets.load(Relaxed).max(1) * PACKET_BYTES)]
    }
}

/// The connection below yamux. It accepts a frame only after the socket has taken the previous one, and derives the
/// [`FrameLimit`] from the socket's rate.
pub(super) struct UnbufferedConnection<C> {
    inner: C,
    limit: FrameLimit,
    is_flushing: bool,
    /// The bytes written so far. The count decays exponentially with the time for which the socket blocks.
    recent_bytes: f64,
    blocked_since: Option<Instant>,
}

impl<C> UnbufferedConnection<C> {
    pub(super) const fn new(inner: C, limit: FrameLimit) -> Self {
        Self { inner, limit, is_flushing: false, recent_bytes: 0.0, blocked_since: None }
    }

    /// Returns the socket's poll result unchanged, and records how long the socket has blocked.
    fn track_blocking<T>(&mut self, polled: Poll<T>) -> Poll<T> {
        if polled.is_pending() {
            self.blocked_since.get_or_insert_with(Instant::now);
        } else if let Some(since) = self.blocked_since.take() {
            let decay = (-since.elapsed().div_duration_f64(RATE_TIME)).exp();
            self.set_recent_bytes(self.recent_bytes * decay);
        }
        polled
    }

    /// Also updates the [`FrameLimit`]. `bytes` estimates what the link carries in [`RATE_TIME`], and a frame may have as
    /// many whole packets as the link carries in [`FRAME_TIME`].
    fn set_recent_bytes(&mut self, bytes: f64) {
        let share = FRAME_TIME.div_duration_f64(RATE_TIME);
        self.recent_bytes = bytes.min(FRAME_BYTES_MAX / share);
        self.limit.packets.store((self.recent_bytes * share) as usize / PACKET_BYTES, Relaxed);
    }
}

impl<C: AsyncRead + Unpin> AsyncRead for UnbufferedConnection<C> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.inner).poll_read(cx, buffer)
    }
}

impl<C: AsyncWrite + Unpin> AsyncWrite for UnbufferedConnection<C> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        // Yamux starts a flush after each frame, but writes the next frame even if the flush is still pending. Finishing
        // the flush first keeps frames from piling up in Noise.
        if self.is_flushing {
            ready!(self.as_mut().poll_flush(cx))?;
        }
        let written = Pin::new(&mut self.inner).poll_write(cx, bytes);
        let written = ready!(self.track_blocking(written))?;

        // Small messages never fill a link, so they say nothing about its rate.
        if written >= PACKET_BYTES {
            let recent_bytes = self.recent_bytes + written as f64;
            self.set_recent_bytes(recent_bytes);
        }
        Poll::Ready(Ok(written))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let flushed = Pin::new(&mut self.inner).poll_flush(cx);
        self.is_flushing = flushed.is_pending();
        self.track_blocking(flushed)
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_close(cx)
    }
}

/// A socket that, on Linux and Android, buffers little more than the bytes in flight.
pub(super) struct ShortQueueSocket(TcpStream);

impl ShortQueueSocket {
    pub(super) fn new(stream: tokio::net::TcpStream) -> Self {
        #[cfg(any(target_os = "linux", target_os = "android"))]
        {
            const UNSENT_BYTES_MAX: u32 = 16 << 10;
            // Old kernels and some emulators lack the option.
            drop(socket2::SockRef::from(&stream).set_tcp_notsent_lowat(UNSENT_BYTES_MAX));
        }
        Self(TcpStream(stream))
    }
}

impl AsyncRead for ShortQueueSocket {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_read(cx, buffer)
    }
}

impl AsyncWrite for ShortQueueSocket {
    /// Linux checks the limit on unsent bytes only when it begins a new buffer, and fills a buffer with up to 64 KiB.
    /// `MSG_EOR` ends the buffer, so that the limit is checked again at the next write.
    #[cfg(any(target_os = "linux", target_os = "android"))]
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        use rustix::net::{SendFlags, send};

        let TcpStream(socket) = &self.0;
        let mut flags = SendFlags::NOSIGNAL;
        // A short message does not end the buffer, so that several of them can share a packet.
        flags.set(SendFlags::EOR, bytes.len() >= PACKET_BYTES);
        loop {
            ready!(socket.poll_write_ready(cx))?;
            match socket.try_io(tokio::io::Interest::WRITABLE, || Ok(send(socket, bytes, flags)?)) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                sent => return Poll::Ready(sent),
            }
        }
    }

    #[cfg(not(any(target_os = "linux", target_os = "android")))]
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(cx)
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_close(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::{AsyncWriteExt, FutureExt, io::BufWriter};

    /// A socket that takes a write once the link has carried the one before.
    struct PacedSocket {
        mbit: u64,
        busy: Pin<Box<tokio::time::Sleep>>,
    }

    impl AsyncWrite for PacedSocket {
        fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
            ready!(self.busy.as_mut().poll(cx));
            let time = Duration::from_micros(8 * bytes.len() as u64 / self.mbit);
            self.busy.as_mut().reset(Instant::now() + time);
            Poll::Ready(Ok(bytes.len()))
        }

        fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
            Poll::Ready(Ok(()))
        }

        fn poll_close(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
            Poll::Ready(Ok(()))
        }
    }

    #[tokio::test(start_paused = true)]
    async fn frames_follow_the_rate_of_the_link_also_after_a_pause() {
        let limit = FrameLimit::default();
        let socket = PacedSocket { mbit: 1, busy: Box::pin(tokio::time::sleep(Duration::ZERO)) };
        let mut connection = UnbufferedConnection::new(socket, limit.clone());
        let file = [0; 25_000];
        let frame = &file[..16 << 10];

        for (mbit, frame_bytes) in [(1, PACKET_BYTES), (100, frame.len()), (20, 3 * PACKET_BYTES), (2, PACKET_BYTES)] {
            connection.inner.mbit = mbit;
            for _ in 0..500 {
                connection.write_all(&file).await.unwrap();
            }
            for _ in 0..5_000 {
                tokio::time::advance(Duration::from_secs(1)).await;
                connection.write_all(&file[..100]).await.unwrap();
            }
            assert_eq!(limit.first_frame(frame).len(), frame_bytes, "{mbit} Mbit/s");
        }
    }

    #[cfg(target_os = "linux")]
    #[tokio::test]
    async fn little_waits_for_a_peer_that_does_not_read() {
        let peer = tokio::net::TcpSocket::new_v4().unwrap();
        peer.set_recv_buffer_size(4 << 10).unwrap();
        peer.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let peer = peer.listen(1).unwrap();
        let socket = tokio::net::TcpStream::connect(peer.local_addr().unwrap()).await.unwrap();
        let like_noise = BufWriter::with_capacity(192 << 10, ShortQueueSocket::new(socket));
        let mut connection = UnbufferedConnection::new(like_noise, FrameLimit::default());

        let mut taken = 0;
        while let Some(written) = connection.write(&[0; PACKET_BYTES]).now_or_never() {
            taken += written.unwrap();
            drop(connection.flush().now_or_never());
        }
        assert!((16 << 10..32 << 10).contains(&taken), "{taken}");
    }
}
