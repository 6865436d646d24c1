//! Serves live output: sends it to followers, and accepts copies only from the device that holds the attempt's lease.

use super::log_store::{AttemptKey, LiveLogSlice};
use super::wire::{LiveFrame, LiveRequest};
use super::{FOLLOWER_WAIT_MAX, LiveFeeds};
use rc_node_base::locks::locked;
use rc_node_streams::network::PeerStream;
use rc_scheduler::DeviceId;
use std::io;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::watch;
use tokio::time::{Instant, timeout, timeout_at};

/// Time for a request to arrive.
const ASK_TIME_MAX: Duration = Duration::from_secs(10);
/// Time to wait for an attempt that a follower asked for before it began here.
const BEGIN_TIME_MAX: Duration = Duration::from_millis(500);
/// Output written within this time is sent together, unless it exceeds [`GATHER_BYTES`] or the attempt ends.
const BATCH_TIME: Duration = Duration::from_millis(20);
const GATHER_BYTES: u64 = 16 * 1024;
/// A device that sends copies is considered gone after this silence; normally it closes its stream long before.
const COPY_IDLE_MAX: Duration = Duration::from_secs(120);
/// Bytes read at once.
const PART_BYTES: usize = 64 * 1024;

/// Serves one stream to its end.
pub(super) async fn serve(live: LiveFeeds, peer: DeviceId, mut stream: Box<dyn PeerStream>) {
    let request = in_time(ASK_TIME_MAX, LiveRequest::read(&mut stream)).await;
    let served = match request {
        Ok(LiveRequest::Follow { key, .. }) if !may_follow(&live, peer, key).await => {
            send(&mut stream, &[LiveFrame::Absent]).await
        }
        Ok(LiveRequest::Follow { key, from, stay }) => follow(&live, key, from, stay, &mut stream).await,
        Ok(LiveRequest::Copy) => copies(&live, peer, &mut stream).await,
        Err(error) => Err(error),
    };
    if let Err(error) = served {
        tracing::debug!(%peer, %error, "a stream of live task output failed");
    }
}

async fn may_follow(live: &LiveFeeds, peer: DeviceId, (task, _): AttemptKey) -> bool {
    // A node sets the lookup before it runs any attempt.
    let Some(leases) = live.0.leases.get() else { return true };
    peer == live.0.me || leases.may_follow(peer, task).await
}

async fn in_time<T>(limit: Duration, what: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    timeout(limit, what).await.unwrap_or_else(|_| Err(io::Error::from(io::ErrorKind::TimedOut)))
}

async fn send(stream: &mut Box<dyn PeerStream>, frames: &[LiveFrame]) -> io::Result<()> {
    let mut out = Vec::new();
    frames.iter().for_each(|frame| frame.encode(&mut out));
    let put = async {
        stream.write_all(&out).await?;
        stream.flush().await
    };
    in_time(FOLLOWER_WAIT_MAX, put).await
}

/// The signal of an attempt. If the follower wants to stay, waits a moment for an attempt that is about to begin.
async fn signal(live: &LiveFeeds, key: AttemptKey, stay: bool) -> Option<watch::Receiver<()>> {
    let until = Instant::now() + BEGIN_TIME_MAX;
    loop {
        let begun = live.0.begun.notified();
        tokio::pin!(begun);
        // Registered before the check, so that an attempt that begins in between is not missed.
        begun.as_mut().enable();
        let signal = live.signal(key);
        if signal.is_some() || !stay || timeout_at(until, begun).await.is_err() {
            return signal;
        }
    }
}

/// A registered reader. While it exists, the attempt's output waits for it, within limits.
struct LiveReader<'a> {
    live: &'a LiveFeeds,
    key: AttemptKey,
    name: u64,
}

impl<'a> LiveReader<'a> {
    fn new(live: &'a LiveFeeds, key: AttemptKey, place: u64) -> Self {
        let reader = Self { live, key, name: live.0.readers.fetch_add(1, Ordering::Relaxed) };
        reader.at(place);
        reader
    }

    fn at(&self, place: u64) {
        locked(&self.live.0.book).reader_at(self.key, self.name, place);
    }
}

impl Drop for LiveReader<'_> {
    fn drop(&mut self) {
        locked(&self.live.0.book).reader_left(self.key, self.name);
    }
}

async fn follow(
    live: &LiveFeeds,
    key: AttemptKey,
    mut from: u64,
    stay: bool,
    stream: &mut Box<dyn PeerStream>,
) -> io::Result<()> {
    let Ok(_turn) = live.0.followers.try_acquire() else { return send(stream, &[LiveFrame::Absent]).await };
    let Some(mut signal) = signal(live, key, stay).await else { return send(stream, &[LiveFrame::Absent]).await };
    let mut told = None;
    let reader = stay.then(|| LiveReader::new(live, key, from));
    loop {
        signal.mark_unchanged();
        let Some(reading) = live.read(key, from, PART_BYTES) else {
            // An attempt that ran here is removed at once if it wrote nothing; a copy is removed when there is no space
            // for it.
            let ended = told.is_some() && from == 0;
            return send(stream, &[if ended { LiveFrame::End(0) } else { LiveFrame::Absent }]).await;
        };

        let mut frames = Vec::new();
        if told.as_ref() != Some(&reading.state) {
            frames.push(LiveFrame::State(reading.state.clone()));
            told = Some(reading.state);
        }

        let more = !reading.pieces.is_empty();
        from = reading.pieces.last().map_or(from, |piece| piece.at + piece.bytes.len() as u64);
        frames.extend(reading.pieces.into_iter().map(LiveFrame::Output));
        let done = !more && (reading.ended || !stay);
        if done {
            frames.push(if reading.ended { LiveFrame::End(reading.end) } else { LiveFrame::Open(reading.end) });
        }

        send(stream, &frames).await?;
        if let Some(reader) = &reader {
            reader.at(from);
        }

        if done {
            return stream.shutdown().await;
        }
        if more {
            continue;
        }

        tokio::select! {
            // The follower sends nothing more, so a result means that it has disconnected.
            _ = stream.read_u8() => return Ok(()),
            // An error means that the attempt has ended, which the next read shows.
            _ = signal.changed() => {
                let little = |reading: LiveLogSlice| !reading.ended && reading.end.saturating_sub(from) < GATHER_BYTES;
                let gather = async {
                    while live.read(key, from, 0).is_some_and(little) && signal.changed().await.is_ok() {}
                };
                drop(timeout(BATCH_TIME, gather).await);
            }
        }
    }
}

async fn copies(live: &LiveFeeds, peer: DeviceId, stream: &mut Box<dyn PeerStream>) -> io::Result<()> {
    let Ok(_turn) = live.0.copying.try_acquire() else { return Ok(()) };
    let mut about = None;
    loop {
        match in_time(COPY_IDLE_MAX, LiveFrame::read(stream)).await {
            Ok(LiveFrame::About(key)) => {
                let holder = match live.0.leases.get() {
                    Some(leases) => leases.holder(key.0, key.1).await,
                    None => None,
                };
                about = (holder == Some(peer)).then_some(key);
            }
            Ok(LiveFrame::Output(piece)) => {
                if let Some(key) = about {
                    locked(&live.0.book).take(key, piece);
                }
            }
            Ok(LiveFrame::End(_)) => {
                if let Some(key) = about {
                    locked(&live.0.book).end(key, false);
                }
            }
            Ok(_) => return Err(io::Error::new(io::ErrorKind::InvalidData, "unexpected frame")),
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(()),
            Err(error) => return Err(error),
        }
    }
}
