//! Fetches a blob from peers, one after another. Checks each group before writing it, and continues from the groups
//! already here.
//!
//! Only a few groups are requested ahead, and fewer when they take long, because on a slow link the heartbeats between
//! two devices queue behind them.

use super::error::BlobError;
use super::search::{BlobSearch, DeliveryFailure, FetchError};
use super::service::{BlobService, locked};
use super::store::PartialBlob;
use super::traffic::ListedTransfer;
use super::tree::{self, GROUP_BYTES};
use super::wire::{self, BlobWireRequest, BlobWireStatus};
use rc_node_base::network::{PeerNetwork, PeerStream};
use rc_scheduler::{BlobHash, BlobRef, DeviceId};
use std::collections::VecDeque;
use std::io;
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::io::{AsyncRead, ReadBuf};
use tokio::time::{Instant, Sleep, sleep, timeout};

/// Time for a peer to accept a stream and to answer.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(20);
/// After this time without a byte, the next peer is asked.
const STALL_TIME_MAX: Duration = Duration::from_secs(20);
/// Groups requested ahead: 2 MiB.
const WINDOW_MAX: usize = 8;
/// A group that took longer waited in a queue somewhere, so fewer are requested ahead.
const SLOW_GROUP: Duration = Duration::from_millis(250);
const QUICK_GROUP: Duration = Duration::from_millis(100);

/// A blob that is being fetched, shared by all that need it.
#[derive(Default)]
pub(super) struct SharedFetch {
    /// Stays open between two peers, because opening it reads all that has arrived. Locked while a peer is asked.
    partial: tokio::sync::Mutex<Option<PartialBlob>>,
    bytes: AtomicU64,
    bytes_done: AtomicU64,
}

impl BlobService {
    /// Fetches a blob unless it is here, preferably from `first`. Groups that arrived are kept even if the blob stays
    /// incomplete. Waits up to `dropout_max` for a peer whose link has failed.
    pub(super) async fn fetch(
        &self,
        hash: BlobHash,
        bytes: Option<u64>,
        first: Option<DeviceId>,
        dropout_max: Duration,
    ) -> Result<BlobRef, FetchError> {
        if let Some(blob) = self.here(&hash) {
            return Ok(blob);
        }
        let flight = self.flight(hash);
        let mut search = BlobSearch::new(self, hash, first, dropout_max);
        while let Some(peer) = search.next().await {
            let mut partial = flight.partial.lock().await;
            if let Some(blob) = self.here(&hash) {
                return Ok(blob);
            }
            if self.avoids(hash, peer) {
                search.failed(peer, DeliveryFailure::WrongData, 0)?;
                continue;
            }
            // The semaphore is never closed.
            let _turn = self.inner().fetching.acquire().await;
            let failure = match self.take_groups(hash, bytes, peer, &flight, &mut partial).await {
                Ok(blob) => return Ok(blob),
                Err(failure) => failure,
            };
            if matches!(failure, DeliveryFailure::WrongData) {
                self.inner().counters.refused.fetch_add(1, Ordering::Relaxed);
                tracing::warn!(%peer, blob = %hash, "a device sent wrong data for a blob; asking another one");
                self.avoid(hash, peer);
            }
            search.failed(peer, failure, flight.bytes_done.load(Ordering::Relaxed))?;
        }
        self.here(&hash).ok_or_else(|| search.missing())
    }

    fn flight(&self, hash: BlobHash) -> Arc<SharedFetch> {
        let mut flights = locked(&self.inner().flights);
        flights.retain(|_, flight| flight.strong_count() > 0);
        let flight = flights.get(&hash).and_then(Weak::upgrade).unwrap_or_default();
        flights.insert(hash, Arc::downgrade(&flight));
        flight
    }

    /// The bytes that have arrived of a blob that is being fetched, and its length; both are 0 until a peer has it.
    #[doc(hidden)]
    pub fn arrived(&self, hash: &BlobHash) -> (u64, u64) {
        let flight = locked(&self.inner().flights).get(hash).and_then(Weak::upgrade).unwrap_or_default();
        (flight.bytes_done.load(Ordering::Relaxed), flight.bytes.load(Ordering::Relaxed))
    }

    /// Fetches as much as possible from one peer. `slot` is an option, because each blocking step takes the value and
    /// returns it.
    async fn take_groups(
        &self,
        hash: BlobHash,
        bytes: Option<u64>,
        peer: DeviceId,
        flight: &SharedFetch,
        slot: &mut Option<PartialBlob>,
    ) -> Result<BlobRef, DeliveryFailure> {
        let mut stream = open(&*self.inner().network, peer, hash).await?;
        let blob = BlobRef { hash, bytes: wire::read_bytes(&mut watched(&mut stream)).await? };
        if bytes.is_some_and(|bytes| bytes != blob.bytes) {
            return Err(DeliveryFailure::WrongData);
        }
        let usage = self.inner().store.usage();
        if blob.bytes > usage.bytes_max {
            // Its list might not even fit into memory.
            let full = BlobError::Full { used: usage.used, limit: usage.bytes_max, asked: blob.bytes };
            return Err(full.into());
        }
        let list = wire::read_list(&mut watched(&mut stream), blob.bytes).await?;
        if slot.as_ref().is_none_or(|partial| partial.blob() != blob) {
            // The length must be proven before room is reserved for it.
            tree::HashTree::read(blob, &list).ok_or(DeliveryFailure::WrongData)?;
            *slot = None;
            let store = self.inner().store.clone();
            *slot = Some(self.blocking(move || store.partial(blob)).await?);
        }
        let known = slot.as_ref().is_some_and(PartialBlob::has_tree);
        if !known && !self.step(slot, move |partial| partial.learn(&list)).await? {
            return Err(DeliveryFailure::WrongData);
        }
        let groups = tree::groups(blob.bytes);
        let mut next = slot.as_ref().map_or(0, PartialBlob::next);
        let (mut asked, mut window) = (next, 2);
        let mut times = VecDeque::new();
        flight.bytes.store(blob.bytes, Ordering::Relaxed);
        let listed = ListedTransfer::new(self, blob, None);
        while next < groups {
            listed.reached(next * GROUP_BYTES as u64);
            flight.bytes_done.store(next * GROUP_BYTES as u64, Ordering::Relaxed);
            while asked < groups && times.len() < window {
                in_time(STALL_TIME_MAX, wire::ask_group(&mut stream, asked)).await?;
                times.push_back(Instant::now());
                asked += 1;
            }
            in_time(STALL_TIME_MAX, tokio::io::AsyncWriteExt::flush(&mut stream)).await?;
            let length = tree::group_bytes(blob.bytes, next);
            let data = wire::read_group(&mut watched(&mut stream), length).await?.ok_or(DeliveryFailure::Absent)?;
            if let Some(asked) = times.front().filter(|_| groups >= 4) {
                self.inner().traffic.received(length as u64, *asked);
            }
            let took = times.pop_front().map_or(Duration::ZERO, |at| at.elapsed());
            window = match took {
                took if took > SLOW_GROUP => (window - 1).max(1),
                took if took < QUICK_GROUP => (window + 1).min(WINDOW_MAX),
                _ => window,
            };
            if !self.step(slot, move |partial| partial.write(&data)).await? {
                return Err(DeliveryFailure::WrongData);
            }
            self.inner().counters.bytes_in.fetch_add(length as u64, Ordering::Relaxed);
            next += 1;
        }
        drop(stream);
        let partial = slot.take().ok_or_else(lost_partial)?;
        self.blocking(move || partial.finish()).await?;
        self.inner().counters.fetched.fetch_add(1, Ordering::Relaxed);
        Ok(blob)
    }

    /// Runs a blocking step on the partial blob in a thread that may block.
    async fn step<T: Send + 'static>(
        &self,
        slot: &mut Option<PartialBlob>,
        act: impl FnOnce(&mut PartialBlob) -> Result<T, BlobError> + Send + 'static,
    ) -> Result<T, BlobError> {
        let mut partial = slot.take().ok_or_else(lost_partial)?;
        let (partial, done) = tokio::task::spawn_blocking(move || {
            let done = act(&mut partial);
            (partial, done)
        })
        .await
        .map_err(io::Error::other)?;
        *slot = Some(partial);
        done
    }
}

fn lost_partial() -> BlobError {
    io::Error::other("the thread that writes the blob failed").into()
}

/// A reader that fails after [`STALL_TIME_MAX`] without a byte, however slowly the bytes before it came.
struct StallTimeoutReader<'a, R> {
    reader: &'a mut R,
    stall: Pin<Box<Sleep>>,
}

fn watched<R>(reader: &mut R) -> StallTimeoutReader<'_, R> {
    StallTimeoutReader { reader, stall: Box::pin(sleep(STALL_TIME_MAX)) }
}

impl<R: AsyncRead + Unpin> AsyncRead for StallTimeoutReader<'_, R> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let read = Pin::new(&mut *self.reader).poll_read(cx, buf);
        if read.is_pending() {
            ready!(self.stall.as_mut().poll(cx));
            return Poll::Ready(Err(io::ErrorKind::TimedOut.into()));
        }
        self.stall.as_mut().reset(Instant::now() + STALL_TIME_MAX);
        read
    }
}

async fn in_time<T>(limit: Duration, what: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    timeout(limit, what).await.unwrap_or_else(|_| Err(io::Error::from(io::ErrorKind::TimedOut)))
}

/// Opens a stream to a peer that has the blob.
async fn open(
    network: &dyn PeerNetwork,
    peer: DeviceId,
    hash: BlobHash,
) -> Result<Box<dyn PeerStream>, DeliveryFailure> {
    let ask = async {
        let mut stream = network.open(peer).await?;
        wire::send_request(&mut stream, BlobWireRequest::Get { hash }).await?;
        let status = wire::read_status(&mut stream).await?;
        Ok((stream, status))
    };
    let (stream, status) = in_time(ANSWER_TIME_MAX, ask).await?;
    match status {
        BlobWireStatus::Here => Ok(stream),
        BlobWireStatus::Absent | BlobWireStatus::Full => Err(DeliveryFailure::Absent),
        BlobWireStatus::Busy => Err(DeliveryFailure::Busy),
    }
}
