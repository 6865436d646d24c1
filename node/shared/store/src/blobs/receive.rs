//! Takes the groups of a blob from one peer, and checks each before writing it.
//!
//! The next group is requested when fewer bytes are still to come than have arrived in the last quarter of a second. So
//! the link stays full, and the heartbeats between two devices queue behind little more than a group.

use super::compression::{WireCompression, inflate};
use super::fetch::{ServableBlob, SharedFetch};
use super::repository::BlobRepository;
use super::route::{FetchRoute, SourceChoice};
use super::search::DeliveryFailure;
use super::serve::{SOURCELESS_TIME_MAX, in_time};
use super::store::{OpenBlob, PartialBlob};
use super::traffic::ListedTransfer;
use super::tree::{self, GROUP_BYTES};
use super::wire::{self, BlobWireRequest, ChainKey, GetAnswer, GetTerms, GroupHead};
use rc_node_base::blobs::BlobError;
use rc_node_base::locks::locked;
use rc_node_streams::network::PeerStream;
use rc_scheduler::{BlobHash, BlobRef, DeviceId};
use std::io;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt, ReadBuf};
use tokio::sync::watch;
use tokio::time::{Instant, Sleep, sleep};

/// Time for a peer to accept a stream and to answer.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(20);
/// The same when another peer has made an offer.
const ANSWER_TIME_SHORT: Duration = Duration::from_secs(5);
/// After this time without a byte, the next peer is asked.
const STALL_TIME_MAX: Duration = Duration::from_secs(20);
/// How long a peer may say that it waits for a group itself: 256 KiB at 2 KiB/s.
const PENDING_TIME_MAX: Duration = Duration::from_secs(128);
/// A list counts as arriving for this long after a byte.
const LIST_PULSE_TIME: Duration = Duration::from_secs(6);
/// The time whose bytes are requested ahead.
const WINDOW_TIME: Duration = Duration::from_millis(250);
/// With this many bytes still to come, no further group is requested.
const WINDOW_BYTES_MAX: f64 = (7 * GROUP_BYTES) as f64;
/// Time for the requested groups after a move to another source. Later ones are overdue, and are requested there.
const DRAIN_TIME_MAX: Duration = Duration::from_secs(1);
/// Most groups that are copied from a similar blob between two requests.
const REUSED_IN_A_ROW_MAX: usize = 512;
/// A group that takes longer is measured while it arrives.
const SAMPLE_TIME: Duration = Duration::from_millis(200);
/// A shorter group or blob says little about its link.
const SAMPLE_BYTES_MIN: usize = GROUP_BYTES / 2;

/// One caller's fetch of a blob.
#[derive(Clone, Copy)]
pub(super) struct BlobReceiver<'a> {
    pub(super) blobs: &'a BlobRepository,
    pub(super) hash: BlobHash,
    pub(super) bytes: Option<u64>,
    pub(super) flight: &'a SharedFetch,
    pub(super) route: &'a FetchRoute,
}

/// A stream on which a peer serves a blob.
struct SourceStream<'a> {
    blobs: &'a BlobRepository,
    stream: Box<dyn PeerStream>,
    peer: DeviceId,
    blob: BlobRef,
    flight: &'a SharedFetch,
    /// The first group that is not requested.
    asked: u64,
    /// The bytes that have arrived, each weighted down by its age, and the time of the last one.
    recent: (f64, Instant),
    /// A similar blob of this device, and which of the first groups it has. Those are not requested.
    similar: Option<OpenBlob>,
    is_here: Vec<bool>,
}

impl Drop for SourceStream<'_> {
    fn drop(&mut self) {
        self.flight.pulse.last_for(SOURCELESS_TIME_MAX);
    }
}

impl SourceStream<'_> {
    fn has_here(&self, group: u64) -> bool {
        usize::try_from(group).is_ok_and(|at| self.is_here.get(at) == Some(&true))
    }

    async fn read_here(&mut self, group: u64) -> Result<Vec<u8>, DeliveryFailure> {
        let mut similar = self.similar.take().ok_or_else(lost_partial)?;
        let read = self.blobs.blocking(move || similar.group(group).map(|data| (similar, data))).await;
        // A damaged blob is removed, so the next try goes without it.
        let (similar, data) = read.map_err(io::Error::other)?;
        self.similar = Some(similar);
        Ok(data)
    }

    /// Requests further groups, when `bytes` more have arrived and the blob is here up to `offset`.
    async fn ask_ahead(&mut self, bytes: u64, offset: u64) -> io::Result<()> {
        let weight = (-self.recent.1.elapsed().as_secs_f64() / WINDOW_TIME.as_secs_f64()).exp();
        self.recent = (self.recent.0 * weight + bytes as f64, Instant::now());
        let mut asks = Vec::new();
        while self.asked < tree::groups(self.blob.bytes)
            && (self.asked * GROUP_BYTES as u64).saturating_sub(offset) as f64 <= self.recent.0.min(WINDOW_BYTES_MAX)
        {
            let could_measure = self.asked == 0 && self.blob.bytes >= SAMPLE_BYTES_MIN as u64;
            if !self.has_here(self.asked) {
                wire::ask_group(&mut asks, self.asked, rate_to_ask(self.blobs, self.peer, could_measure)).await?;
            }
            self.asked += 1;
        }

        if !asks.is_empty() {
            in_time(STALL_TIME_MAX, self.stream.write_all(&asks)).await?;
            in_time(STALL_TIME_MAX, self.stream.flush()).await?;
        }
        Ok(())
    }
}

impl BlobReceiver<'_> {
    /// Fetches as much as possible from one peer; `Ok` when no group is missing. `slot` is an option, because each
    /// blocking step takes the value and returns it.
    pub(super) async fn take_groups(
        &self,
        choice: SourceChoice,
        has_offer: bool,
        slot: &mut Option<PartialBlob>,
    ) -> Result<(), DeliveryFailure> {
        let Self { blobs, hash, flight, route, .. } = *self;
        let mut left = route.left.subscribe();
        let peer = choice.peer;
        let groups_done = flight.groups_done();
        let terms = GetTerms { key: route.key, manner: choice.manner, passed: choice.passed, groups_done };
        // The only group of a blob is requested at once, which saves a round trip.
        let is_short = self.bytes.is_some_and(|bytes| tree::groups(bytes) == 1);
        let answer_time = if has_offer { ANSWER_TIME_SHORT } else { ANSWER_TIME_MAX };
        let _asking = route.ask(choice, hash);
        // The turn ends before the blob is synced, so that the link does not wait for the disk.
        let ask = async {
            let turn = blobs.inner().links.turn(peer).await;
            (turn, in_time(answer_time, request(blobs, peer, hash, terms, is_short)).await)
        };
        let (_turn, answer) = tokio::select! {
            biased;
            () = has_left(&mut left, peer) => return Err(DeliveryFailure::Moved),
            answer = ask => answer,
        };

        let (mut stream, answer) = answer?;
        route.heard(peer);
        admission(&mut stream, answer, choice, route).await?;
        if !left.has_changed().unwrap_or(true) {
            route.admitted(blobs, choice, hash);
        }
        let blob = BlobRef { hash, bytes: wire::read_bytes(&mut watched(&mut stream)).await? };
        let recent = (0.0, Instant::now());
        let mut source = SourceStream {
            blobs,
            stream,
            peer,
            blob,
            flight,
            asked: is_short.into(),
            recent,
            similar: None,
            is_here: Vec::new(),
        };
        self.heard(peer);
        let servable = self.prepare(&mut source, slot).await?;
        if servable.groups_done() > groups_done && servable.groups_done() < tree::groups(blob.bytes) {
            // The groups of an earlier run were found, so the peer may not be ahead.
            return Err(DeliveryFailure::Moved);
        }
        self.take_rest(&mut source, &servable, left, slot).await
    }

    fn heard(&self, peer: DeviceId) {
        self.route.heard(peer);
        self.flight.pulse.last_for(STALL_TIME_MAX);
        self.route.pulse.last_for(LIST_PULSE_TIME);
    }

    /// Reads and checks the blob's list, and opens its file.
    async fn prepare(
        &self,
        source: &mut SourceStream<'_>,
        slot: &mut Option<PartialBlob>,
    ) -> Result<Arc<ServableBlob>, DeliveryFailure> {
        let blob = source.blob;
        let store = self.blobs.inner().store.clone();
        if self.bytes.is_some_and(|bytes| bytes != blob.bytes) {
            return Err(DeliveryFailure::WrongData);
        }

        let usage = store.usage();
        if blob.bytes > usage.bytes_max {
            // Its list might not even fit into memory.
            let full = BlobError::Full { used: usage.used, limit: usage.bytes_max, asked: blob.bytes };
            return Err(full.into());
        }

        let list = wire::read_list(&mut watched(&mut source.stream), blob.bytes).await?;
        if !list.is_empty() {
            let store = store.clone();
            let list = list.clone();
            if let Some(similar) = self.blobs.blocking(move || Ok(store.similar(blob, &list))).await? {
                source.similar = Some(similar.opened);
                source.is_here = similar.has;
                // The peer hangs up if it is not asked for long.
                source.is_here.iter_mut().step_by(REUSED_IN_A_ROW_MAX).skip(1).for_each(|is_here| *is_here = false);
            }
        }

        if slot.as_ref().is_some_and(|partial| partial.blob() == blob)
            && let Some(servable) = self.flight.servable()
        {
            return Ok(servable);
        }

        // The length must be proven before room is reserved for it.
        tree::HashTree::read(blob, &list).ok_or(DeliveryFailure::WrongData)?;
        *slot = None;
        let (partial, opened) = self
            .blobs
            .blocking(move || {
                let mut partial = store.partial(blob)?;
                if !partial.has_tree() {
                    partial.learn(&list)?;
                }
                let opened = partial.reader()?;
                Ok((partial, opened))
            })
            .await?;

        let servable = ServableBlob::new(opened, partial.next());
        *slot = Some(partial);
        *locked(&self.flight.servable) = Some(Arc::clone(&servable));
        Ok(servable)
    }

    /// Takes the missing groups, until the route leaves the peer.
    async fn take_rest(
        &self,
        source: &mut SourceStream<'_>,
        servable: &ServableBlob,
        mut left: watch::Receiver<Option<DeviceId>>,
        slot: &mut Option<PartialBlob>,
    ) -> Result<(), DeliveryFailure> {
        let inner = self.blobs.inner();
        let peer = source.peer;
        let groups = tree::groups(source.blob.bytes);
        let is_leaving = AtomicBool::new(false);
        let mut overdue = pin!(async {
            has_left(&mut left, peer).await;
            is_leaving.store(true, Ordering::Relaxed);
            sleep(DRAIN_TIME_MAX).await;
        });

        let measured_since = if source.similar.is_some() {
            None
        } else if self.route.key == ChainKey::of(&self.hash) {
            (source.blob.bytes >= SAMPLE_BYTES_MIN as u64).then(Instant::now)
        } else {
            Some(inner.traffic.member_awaited_since())
        };

        let listed = ListedTransfer::new(self.blobs, source.blob, None);
        source.asked = source.asked.max(servable.groups_done());
        for group in servable.groups_done()..groups {
            listed.reached(group * GROUP_BYTES as u64);
            if source.asked == group {
                if is_leaving.load(Ordering::Relaxed) {
                    return Err(DeliveryFailure::Moved);
                }
                source.ask_ahead(0, group * GROUP_BYTES as u64).await?;
            }

            let data = if source.has_here(group) {
                self.heard(peer);
                source.read_here(group).await?
            } else {
                tokio::select! {
                    biased;
                    () = &mut overdue => return Err(DeliveryFailure::Moved),
                    data = self.read_group(source, group, measured_since, &is_leaving) => data?,
                }
            };

            let length = if source.has_here(group) { 0 } else { data.len() as u64 };
            if !write_group(slot, data, tree::group_bytes(source.blob.bytes, group)).await? {
                return Err(DeliveryFailure::WrongData);
            }

            inner.counters.bytes_in.fetch_add(length, Ordering::Relaxed);
            servable.groups_done.store(group + 1, Ordering::Release);
            inner.grown.send_replace(());
        }
        Ok(())
    }

    /// Reads a group as it is sent, measures the link by it, and requests further ones meanwhile.
    async fn read_group(
        &self,
        source: &mut SourceStream<'_>,
        group: u64,
        measured_since: Option<Instant>,
        is_leaving: &AtomicBool,
    ) -> Result<Vec<u8>, DeliveryFailure> {
        let links = &self.blobs.inner().links;
        let peer = source.peer;
        let whole = tree::group_bytes(source.blob.bytes, group);
        let awaited = Instant::now();
        let length = loop {
            match in_time(STALL_TIME_MAX, wire::read_group_head(&mut source.stream, whole)).await? {
                GroupHead::Follows(length) => break length,
                GroupHead::Gone => return Err(DeliveryFailure::Absent),
                GroupHead::Pending if awaited.elapsed() < PENDING_TIME_MAX => self.heard(peer),
                GroupHead::Pending => return Err(io::Error::from(io::ErrorKind::TimedOut).into()),
            }
        };

        let inflated = |bytes: usize| bytes as u64 * whole as u64 / length as u64;
        let mut data = vec![0; length];
        let mut filled = 0;
        let began = Instant::now();
        let counted = links.count(peer, 0);
        let mut sampled = began;

        while filled < length {
            let bytes = in_time(STALL_TIME_MAX, source.stream.read(&mut data[filled..])).await?;
            if bytes == 0 {
                return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into());
            }

            self.heard(peer);
            filled += bytes;
            if let Some(since) = measured_since {
                self.blobs.inner().traffic.received(bytes as u64, since);
            }

            let arrived = links.count(peer, bytes) - counted;
            if sampled.elapsed() >= SAMPLE_TIME || (filled == length && length >= SAMPLE_BYTES_MIN) {
                sampled = Instant::now();
                links.sample(peer, arrived, began.elapsed());
            }

            if !is_leaving.load(Ordering::Relaxed) {
                // A broken stream shows when it is read, after the groups that have still arrived.
                drop(source.ask_ahead(inflated(bytes), group * GROUP_BYTES as u64 + inflated(filled)).await);
            }
        }
        Ok(data)
    }
}

/// Returns when the route leaves this peer.
async fn has_left(left: &mut watch::Receiver<Option<DeviceId>>, peer: DeviceId) {
    while left.changed().await.is_ok() && *left.borrow_and_update() != Some(peer) {}
}

fn rate_to_ask(blobs: &BlobRepository, peer: DeviceId, could_measure: bool) -> Option<u64> {
    WireCompression::rate_to_ask(blobs.inner().links.rate(peer), could_measure)
}

/// Sends `Get`, and reads the start of the answer. With `asks_first`, it requests the first group, too.
pub(super) async fn request(
    blobs: &BlobRepository,
    peer: DeviceId,
    hash: BlobHash,
    terms: GetTerms,
    asks_first: bool,
) -> io::Result<(Box<dyn PeerStream>, GetAnswer)> {
    let mut bytes = Vec::new();
    wire::send_request(&mut bytes, BlobWireRequest::Get { hash, terms }).await?;
    if asks_first {
        wire::ask_group(&mut bytes, 0, rate_to_ask(blobs, peer, false)).await?;
    }
    let mut stream = blobs.inner().network.open(peer).await?;
    stream.write_all(&bytes).await?;
    stream.flush().await?;
    let answer = GetAnswer::read(&mut stream).await?;
    Ok((stream, answer))
}

/// Waits until a peer serves the blob.
async fn admission(
    stream: &mut Box<dyn PeerStream>,
    mut answer: GetAnswer,
    choice: SourceChoice,
    route: &FetchRoute,
) -> Result<(), DeliveryFailure> {
    let began = Instant::now();
    while answer == GetAnswer::Pending && began.elapsed() < PENDING_TIME_MAX {
        route.heard(choice.peer);
        route.pulse.last_for(LIST_PULSE_TIME);
        answer = in_time(STALL_TIME_MAX, GetAnswer::read(stream)).await?;
    }

    match answer {
        GetAnswer::Serves => Ok(()),
        GetAnswer::Absent => Err(DeliveryFailure::Absent),
        GetAnswer::Busy => Err(DeliveryFailure::Busy),
        GetAnswer::Pending => Err(io::Error::from(io::ErrorKind::TimedOut).into()),
        GetAnswer::Offer(offer) if offer.newest > choice.passed => Err(DeliveryFailure::Referred(offer)),
        GetAnswer::Offer(_) => Err(io::Error::new(io::ErrorKind::InvalidData, "it does not keep to its offer").into()),
    }
}

/// Checks and writes the next group in a thread that may block; `false` if it is wrong.
async fn write_group(slot: &mut Option<PartialBlob>, sent: Vec<u8>, length: usize) -> Result<bool, BlobError> {
    let mut partial = slot.take().ok_or_else(lost_partial)?;
    let (partial, written) = tokio::task::spawn_blocking(move || {
        let data = if sent.len() < length { inflate(&sent, length) } else { Some(sent) };
        let written = data.map_or(Ok(false), |data| partial.write(&data));
        (partial, written)
    })
    .await
    .map_err(io::Error::other)?;
    *slot = Some(partial);
    written
}

pub(super) fn lost_partial() -> BlobError {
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
