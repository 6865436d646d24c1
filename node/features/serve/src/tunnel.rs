//! Carries one TCP connection over a stream between two devices. Both ends run the same code.
//!
//! A frame is a kind (one byte) and a number (four bytes); the bytes of [`DATA`] follow it. Each end reads the stream all
//! the time, so [`ARRIVED`] measures the link, whatever the programs do. A stream that ends without [`END`] resets the
//! connection, so that no program takes a part for the whole.

use std::io;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::time::Duration;

use rc_node_streams::network::PeerStream;
use rc_node_streams::side_protocol::within;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt, WriteHalf};
use tokio::net::{TcpStream, tcp};
use tokio::sync::{Mutex, Notify, Semaphore, mpsc};
use tokio_util::sync::CancellationToken;

use crate::connections::{ConnectionSide, WatchedConnection};
use crate::link_window::LinkWindow;

/// So many bytes of the connection follow.
const DATA: u8 = 0;
/// So many more bytes have reached the other device.
const ARRIVED: u8 = 1;
/// So many more bytes have been passed on to the program there.
const PASSED_ON: u8 = 2;
/// The program has closed its sending side.
const END: u8 = 3;

const HEAD_BYTES: usize = 5;
const DATA_BYTES_MAX: usize = 32 * 1024 - HEAD_BYTES;
/// Most bytes that wait on one device for a program that does not read.
const WAITING_BYTES_MAX: usize = 256 * 1024;
/// The cost of a waiting frame in that limit is at least this, or tiny frames would take far more memory.
const FRAME_COST_MIN: usize = 64;
const CLOSE_TIME_MAX: Duration = Duration::from_secs(5);

enum TunnelFrame {
    Data(Vec<u8>),
    Arrived(usize),
    PassedOn(usize),
    End,
}

impl TunnelFrame {
    async fn read(link: &mut (impl AsyncRead + Unpin)) -> io::Result<Self> {
        let mut head = [0; HEAD_BYTES];
        link.read_exact(&mut head).await?;
        let [kind, number @ ..] = head;
        match (kind, u32::from_be_bytes(number) as usize) {
            (DATA, length @ 1..=DATA_BYTES_MAX) => {
                let mut bytes = vec![0; length];
                link.read_exact(&mut bytes).await?;
                Ok(Self::Data(bytes))
            }
            (ARRIVED, bytes) => Ok(Self::Arrived(bytes)),
            (PASSED_ON, bytes) => Ok(Self::PassedOn(bytes)),
            (END, _) => Ok(Self::End),
            _ => Err(io::ErrorKind::InvalidData.into()),
        }
    }
}

fn head(kind: u8, number: usize) -> [u8; HEAD_BYTES] {
    let [a, b, c, d] = u32::try_from(number).unwrap_or(u32::MAX).to_be_bytes();
    [kind, a, b, c, d]
}

/// Entry point for the fuzz targets: reads the bytes as frames, and as the answer to a check.
pub fn fuzz_frames(mut bytes: &[u8]) {
    let _ = crate::port::status_of(bytes);
    while let Some(Ok(_)) = futures_util::FutureExt::now_or_never(TunnelFrame::read(&mut bytes)) {}
}

/// The state that the four activities of one end share.
struct TunnelEnd<'a> {
    to_link: Mutex<WriteHalf<Box<dyn PeerStream>>>,
    window: &'a LinkWindow,
    connection: &'a WatchedConnection,
    /// The side that has the socket, and the side behind the link.
    sides: (ConnectionSide, ConnectionSide),
    /// This connection's part of the bytes in the window.
    in_flight: AtomicUsize,
    /// The bytes for which the other end has room.
    room: Semaphore,
    /// The bytes that wait here, and those that the other end has not been told of.
    waiting: AtomicUsize,
    arrived: AtomicUsize,
    passed_on: AtomicUsize,
    has_news: Notify,
    /// The program here has refused data.
    is_refused: AtomicBool,
}

impl Drop for TunnelEnd<'_> {
    fn drop(&mut self) {
        self.leave_window();
    }
}

/// Carries a connection until both directions have ended, one has failed, or it is displaced. `side` has the socket.
pub(crate) async fn carry(
    (side, mut socket): (ConnectionSide, TcpStream),
    link: Box<dyn PeerStream>,
    window: &LinkWindow,
    connection: &WatchedConnection,
) {
    connection.accepted();
    let sides = (side, if side == ConnectionSide::Client { ConnectionSide::Program } else { ConnectionSide::Client });
    let (from_link, to_link) = tokio::io::split(link);
    let [in_flight, waiting, arrived, passed_on] = Default::default();
    let to_link = Mutex::new(to_link);
    let room = Semaphore::new(WAITING_BYTES_MAX);
    let has_news = Notify::new();
    let is_refused = AtomicBool::new(false);

    let end = TunnelEnd {
        to_link,
        window,
        connection,
        sides,
        in_flight,
        room,
        waiting,
        arrived,
        passed_on,
        has_news,
        is_refused,
    };

    // `waiting` limits the channel.
    let (frames, received) = mpsc::unbounded_channel();
    let link_ended = CancellationToken::new();
    let (from_socket, to_socket) = socket.split();
    let receive = async {
        drop(end.receive(from_link, frames).await);
        link_ended.cancel();
        end.leave_window();
    };

    let send = async {
        let sent = link_ended.run_until_cancelled(end.send(from_socket)).await;
        if link_ended.is_cancelled() {
            end.leave_window();
        }
        sent.unwrap_or(Ok(()))
    };

    let beside = async {
        tokio::join!(receive, end.acknowledge());
        std::future::pending().await
    };
    let carried = tokio::select! {
        carried = async { tokio::try_join!(end.deliver(received, to_socket), send) } => carried,
        () = connection.displaced.cancelled() => Err(io::ErrorKind::ConnectionAborted.into()),
        never = beside => never,
    };

    if carried.is_err() {
        drop(socket.set_zero_linger());
    }

    drop(socket);
    drop(within(CLOSE_TIME_MAX, async { end.to_link.lock().await.shutdown().await }).await);
}

impl TunnelEnd<'_> {
    /// Gives up the bytes that will never be acknowledged. A program that does not read can keep this end long after its
    /// link has ended, and the other connections need the window.
    fn leave_window(&self) {
        self.window.release(self.in_flight.swap(0, Relaxed));
    }

    async fn write(&self, frames: &[u8]) -> io::Result<()> {
        let mut link = self.to_link.lock().await;
        link.write_all(frames).await?;
        link.flush().await
    }

    /// Reads the link until it ends. `None` in the channel stands for [`END`].
    async fn receive(
        &self,
        mut link: impl AsyncRead + Unpin,
        frames: mpsc::UnboundedSender<Option<Vec<u8>>>,
    ) -> io::Result<()> {
        loop {
            match TunnelFrame::read(&mut link).await? {
                TunnelFrame::Data(bytes) => {
                    let cost = bytes.len().max(FRAME_COST_MIN);
                    if self.waiting.fetch_add(cost, Relaxed) + cost > WAITING_BYTES_MAX {
                        return Err(io::ErrorKind::InvalidData.into());
                    }
                    self.connection.sent(self.sides.1, bytes.len());
                    self.arrived.fetch_add(bytes.len(), Relaxed);
                    self.has_news.notify_one();
                    drop(frames.send(Some(bytes)));
                }
                TunnelFrame::End => {
                    self.connection.sent(self.sides.1, 0);
                    drop(frames.send(None));
                }
                TunnelFrame::Arrived(bytes) => {
                    let bytes = bytes.min(self.in_flight.load(Relaxed));
                    self.in_flight.fetch_sub(bytes, Relaxed);
                    self.window.arrived(bytes);
                }
                TunnelFrame::PassedOn(bytes) => {
                    self.room.add_permits(bytes.min(WAITING_BYTES_MAX.saturating_sub(self.room.available_permits())));
                }
            }
        }
    }

    /// Tells the other end what has arrived and what was passed on, until the link fails.
    async fn acknowledge(&self) {
        loop {
            self.has_news.notified().await;
            let arrived = self.arrived.swap(0, Relaxed);
            let passed_on = self.passed_on.swap(0, Relaxed);
            if self.write([head(ARRIVED, arrived), head(PASSED_ON, passed_on)].as_flattened()).await.is_err() {
                return;
            }
        }
    }

    async fn deliver(
        &self,
        mut frames: mpsc::UnboundedReceiver<Option<Vec<u8>>>,
        mut socket: tcp::WriteHalf<'_>,
    ) -> io::Result<()> {
        while let Some(bytes) = frames.recv().await.ok_or(io::ErrorKind::ConnectionReset)? {
            if socket.write_all(&bytes).await.is_err() {
                // The program may have answered before it closed the connection.
                self.is_refused.store(true, Relaxed);
                return Ok(());
            }
            let cost = bytes.len().max(FRAME_COST_MIN);
            self.waiting.fetch_sub(cost, Relaxed);
            if self.passed_on.fetch_add(cost, Relaxed) + cost >= WAITING_BYTES_MAX / 4 {
                self.has_news.notify_one();
            }
        }

        drop(socket.shutdown().await);
        Ok(())
    }

    /// Fails only if the socket does: [`Self::deliver`] notices a broken link, after the data that has come before.
    async fn send(&self, socket: tcp::ReadHalf<'_>) -> io::Result<()> {
        loop {
            // A quiet connection has no buffer.
            socket.readable().await?;
            let mut frame = Vec::with_capacity(HEAD_BYTES + DATA_BYTES_MAX);
            frame.extend([0; HEAD_BYTES]);

            let length =
                match socket.try_read_buf(&mut frame).inspect(|length| self.connection.sent(self.sides.0, *length)) {
                    Err(error) if error.kind() == io::ErrorKind::WouldBlock => continue,
                    Ok(0) if self.is_refused.load(Relaxed) => return Err(io::ErrorKind::ConnectionReset.into()),
                    Ok(0) => return self.write(&head(END, 0)).await.or(Ok(())),
                    read => read?,
                };

            frame[..HEAD_BYTES].copy_from_slice(&head(DATA, length));
            let cost = u32::try_from(length.max(FRAME_COST_MIN)).map_err(io::Error::other)?;
            self.room.acquire_many(cost).await.map_err(io::Error::other)?.forget();
            self.window.reserve(length).await;
            self.in_flight.fetch_add(length, Relaxed);
            if self.write(&frame).await.is_err() {
                return Ok(());
            }
        }
    }
}
