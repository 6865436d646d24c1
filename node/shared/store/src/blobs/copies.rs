//! Replicates blobs: asks other devices to hold a copy, and counts a copy once that device has it on disk.
//!
//! `HoldAll` is followed by a list of blobs (see [`super::list`]). The peer answers `Busy` at once and whenever it has
//! made progress, and another status when it has all of them with their members, or cannot store them.

use super::copy_time;
use super::list::{LIST_MEMBERS_MAX, encode_list, read_list};
use super::repository::BlobRepository;
use super::search::{ASK_PAUSE, DROPOUT_MAX, DisconnectReason, FetchError, READER_DROPOUT_MAX};
use super::wire::{self, BlobWireRequest, BlobWireStatus, CopyPurpose};
use futures_util::stream::{self, FuturesUnordered, StreamExt, TryStreamExt};
use rc_node_base::locks::locked;
use rc_node_streams::network::PeerStream;
use rc_scheduler::{BlobRef, DeviceId, TaskId};
use std::collections::{BTreeSet, VecDeque};
use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};
use tokio::time::{Instant, sleep, timeout_at};

/// Requests to hold a blob that are open at once. Further ones wait, so that streams for other purposes need not.
pub(super) const ASKING_MAX: usize = 32;
/// A device that has not asked for a group for this long has stopped copying.
const STALL_TIME_MAX: Duration = Duration::from_secs(60);
/// Pause after a further device was as slow as the one that it should replace. It grows each time.
const STAND_IN_PAUSE: Duration = Duration::from_secs(30);
/// Blobs of one request that are asked for at once, so that short ones do not each cost a round trip.
const BLOBS_AHEAD: usize = 8;
/// Least time between two reports of progress; less than any [`copy_time`].
const PROGRESS_PERIOD: Duration = Duration::from_secs(1);
/// Longest list of blobs in a request, in bytes.
const REQUEST_BYTES_MAX: u64 = 64 + 40 * LIST_MEMBERS_MAX as u64;

/// Blobs for which copies are being made; counted until this is dropped.
pub struct CopyGuard<'a> {
    bytes: u64,
    all: &'a AtomicU64,
    /// Time for the copies. It allows for the copies that began earlier, because all share the network.
    pub time: Duration,
}

impl Drop for CopyGuard<'_> {
    fn drop(&mut self) {
        self.all.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

impl BlobRepository {
    /// Registers blobs of which copies are about to be made.
    #[must_use]
    pub fn copying<'a>(&self, blobs: impl IntoIterator<Item = &'a BlobRef>) -> CopyGuard<'_> {
        let all = &self.inner().copying;
        let bytes = self.sum_bytes(blobs);
        let before = all.fetch_add(bytes, Ordering::Relaxed);
        CopyGuard { bytes, all, time: copy_time(before.saturating_add(bytes)) }
    }

    /// The length of blobs with their members.
    pub(super) fn sum_bytes<'a>(&self, blobs: impl IntoIterator<Item = &'a BlobRef>) -> u64 {
        blobs
            .into_iter()
            .map(|blob| self.total_bytes(&blob.hash).unwrap_or(0).max(blob.bytes))
            .fold(0, u64::saturating_add)
    }

    /// Whether a blob on this disk has members.
    pub(super) fn is_list(&self, blob: BlobRef) -> bool {
        self.sum_bytes([&blob]) > blob.bytes
    }

    /// Copies local blobs to `copies` other devices, those in `prefer` first, and waits for that. Each device
    /// gets the time `within`, and more as long as it goes on fetching. Returns the devices that have all of them.
    /// A guest is asked only if it is in `prefer`.
    pub async fn replicate(
        &self,
        blobs: &[BlobRef],
        copies: usize,
        prefer: &[DeviceId],
        within: Duration,
    ) -> BTreeSet<DeviceId> {
        self.replicate_among(blobs, copies, self.hosts_after(prefer), within).await
    }

    /// The same for the results of a task. The devices keep them until they have the outcome that names them.
    pub async fn replicate_results(
        &self,
        task: TaskId,
        blobs: &[BlobRef],
        copies: usize,
        prefer: &[DeviceId],
        within: Duration,
    ) -> BTreeSet<DeviceId> {
        self.replicate_for(CopyPurpose::ResultsOf(task), blobs, copies, self.hosts_after(prefer), within).await
    }

    /// These devices, and then the other linked ones that store copies.
    fn hosts_after(&self, prefer: &[DeviceId]) -> Vec<DeviceId> {
        let linked = self.inner().network.linked();
        let is_guest = self.guest_test();
        let stores_copies = |peer: DeviceId| is_guest.as_ref().is_none_or(|is_guest| !is_guest(peer));
        let others = linked.into_iter().filter(|peer| !prefer.contains(peer) && stores_copies(*peer));
        prefer.iter().copied().chain(others).collect()
    }

    /// As [`Self::replicate`], with only these devices, in this order.
    pub async fn replicate_among(
        &self,
        blobs: &[BlobRef],
        copies: usize,
        candidates: Vec<DeviceId>,
        within: Duration,
    ) -> BTreeSet<DeviceId> {
        self.replicate_for(CopyPurpose::SecondDisk, blobs, copies, candidates, within).await
    }

    /// Asks the candidates in their order. If one of them lags, the next is asked beside it.
    async fn replicate_for(
        &self,
        purpose: CopyPurpose,
        blobs: &[BlobRef],
        copies: usize,
        mut candidates: Vec<DeviceId>,
        within: Duration,
    ) -> BTreeSet<DeviceId> {
        let mut untried = BTreeSet::from_iter(self.inner().network.linked());
        candidates.retain(|peer| untried.remove(peer));
        candidates.sort_by_key(|peer| self.inner().uptakes.was_overtaken(*peer));
        let mut candidates = VecDeque::from(candidates);
        let mut under_way = FuturesUnordered::new();
        let mut asked = Vec::new();
        let mut holders = BTreeSet::new();
        let mut stand_in_pause = Duration::ZERO;

        while holders.len() < copies {
            while asked.len() + holders.len() < copies {
                let Some(peer) = candidates.pop_front() else { break };
                asked.push(peer);
                under_way.push(async move { (peer, self.hold_for(peer, blobs, purpose, within).await) });
            }
            let stand_in = async {
                let peer = *candidates.front()?;
                sleep(stand_in_pause).await;
                self.until_one_lags(&asked, peer).await;
                Some((peer, self.hold_quickly(peer, blobs, purpose, within).await))
            };
            let ended = tokio::select! {
                biased;
                ended = under_way.next() => ended,
                Some(ended) = stand_in => Some(ended),
            };

            let Some((peer, has_all)) = ended else { break };
            holders.extend(has_all.then_some(peer));
            if asked.contains(&peer) {
                asked.retain(|other| *other != peer);
            } else if has_all {
                candidates.pop_front();
            } else {
                // The slow link may be this device's own.
                candidates.rotate_left(1);
                stand_in_pause = STAND_IN_PAUSE.max(4 * stand_in_pause);
            }
        }
        asked.into_iter().for_each(|peer| self.inner().uptakes.note_overtaken(peer));
        holders
    }

    /// Has a peer hold blobs, unless it turns out to be slow.
    async fn hold_quickly(&self, peer: DeviceId, blobs: &[BlobRef], purpose: CopyPurpose, within: Duration) -> bool {
        let peers = [peer];
        // Streams buffer much, so a try in vain should open only one. No other device has the last blob yet.
        let hold = async {
            (blobs.len() < 2 || self.hold_for(peer, &blobs[blobs.len() - 1..], purpose, within).await)
                && self.hold_for(peer, blobs, purpose, within).await
        };
        tokio::select! {
            has_all = hold => has_all,
            () = self.until_one_lags(&peers, peer) => false,
        }
    }

    /// Copies local blobs to these devices. Returns those that have all of them; see [`Self::replicate`].
    pub async fn replicate_to(&self, blobs: &[BlobRef], to: &[DeviceId], within: Duration) -> BTreeSet<DeviceId> {
        let ask =
            |peer| async move { self.hold_for(peer, blobs, CopyPurpose::SecondDisk, within).await.then_some(peer) };
        let held = futures_util::future::join_all(to.iter().copied().map(ask)).await;
        held.into_iter().flatten().collect()
    }

    /// Copies local blobs to the device whose user waits for them, through dropouts as long as a reader would wait.
    pub async fn deliver(&self, blobs: &[BlobRef], to: DeviceId) {
        let began = Instant::now();
        loop {
            let answer = self.hold(to, blobs, CopyPurpose::Reader, READER_DROPOUT_MAX).await;
            let may_return = match locked(&self.inner().down).get(&to) {
                Some(DisconnectReason::Since(since)) => since.elapsed() < READER_DROPOUT_MAX,
                Some(DisconnectReason::Stopped) => false,
                None => began.elapsed() < READER_DROPOUT_MAX,
            };
            if matches!(answer, Ok(BlobWireStatus::Here | BlobWireStatus::Full)) || !may_return {
                return;
            }
            sleep(ASK_PAUSE).await;
        }
    }

    /// Has a peer hold blobs, and returns whether it has all of them.
    pub(super) async fn hold_for(
        &self,
        peer: DeviceId,
        blobs: &[BlobRef],
        purpose: CopyPurpose,
        within: Duration,
    ) -> bool {
        match self.hold(peer, blobs, purpose, within).await {
            Ok(BlobWireStatus::Here) => return true,
            Ok(status) => tracing::info!(%peer, blobs = blobs.len(), ?status, "a device did not store a copy of blobs"),
            Err(error) => tracing::info!(%peer, blobs = blobs.len(), %error, "a device did not store a copy of blobs"),
        }
        false
    }

    /// Has a peer hold blobs, and waits as long as the peer makes progress.
    async fn hold(
        &self,
        peer: DeviceId,
        blobs: &[BlobRef],
        purpose: CopyPurpose,
        within: Duration,
    ) -> io::Result<BlobWireStatus> {
        let began = Instant::now();
        let served = || locked(&self.inner().served).get(&peer).copied().filter(|at| *at >= began);
        let may_return = || match locked(&self.inner().down).get(&peer) {
            Some(DisconnectReason::Since(since)) => since.elapsed() < DROPOUT_MAX,
            Some(DisconnectReason::Stopped) => false,
            None => true,
        };

        let mut held = pin!(async {
            let mut has_answered = false;
            loop {
                match self.ask_hold(peer, blobs, purpose, &mut has_answered).await {
                    Ok(BlobWireStatus::Busy) => {}
                    Err(_) if has_answered && served().is_some() && may_return() => {}
                    answer => return answer,
                }
                sleep(ASK_PAUSE).await;
            }
        });

        let mut deadline = began + within;
        loop {
            match timeout_at(deadline, &mut held).await {
                Ok(answer) => return answer,
                Err(late) => {
                    deadline = served().map(|at| at + STALL_TIME_MAX).filter(|at| *at > deadline).ok_or(late)?
                }
            }
        }
    }

    /// Asks once. Sets `has_answered` if the peer can do what is asked, so that it is worth asking again.
    async fn ask_hold(
        &self,
        peer: DeviceId,
        blobs: &[BlobRef],
        purpose: CopyPurpose,
        has_answered: &mut bool,
    ) -> io::Result<BlobWireStatus> {
        // The semaphore is never closed.
        let _turn = self.inner().asking.acquire().await;
        let mut stream = self.inner().network.open(peer).await?;
        if send_hold_all(&mut stream, blobs, purpose).await.is_err() {
            // A stream also breaks when its link moves to a better path.
            stream = self.inner().network.open(peer).await?;
            send_hold_all(&mut stream, blobs, purpose).await?;
        }

        *has_answered = true;
        // This side decides when to give up, by closing the stream.
        loop {
            match wire::read_status(&mut stream).await? {
                BlobWireStatus::Busy => {
                    self.inner().uptakes.note_report(peer);
                    locked(&self.inner().served).insert(peer, Instant::now());
                }
                status => return Ok(status),
            }
        }
    }

    /// Stores blobs for a peer.
    pub(super) async fn answer_hold_all(
        &self,
        peer: DeviceId,
        stream: &mut Box<dyn PeerStream>,
        blobs: &[BlobRef],
        purpose: CopyPurpose,
    ) -> io::Result<()> {
        wire::send_status(stream, BlobWireStatus::Busy).await?;
        // None of them may give way to another one.
        let _pins = self.pin(blobs.iter().map(|blob| blob.hash));
        let fetch = |blob: BlobRef| async move {
            self.fetch_with_members(blob.hash, Some(blob.bytes), Some(peer), DROPOUT_MAX).await.map(drop)
        };

        let mut held = pin!(async {
            // The semaphore is never closed.
            let _turn = self.inner().holding.acquire().await;
            stream::iter(blobs.to_vec()).map(fetch).buffer_unordered(BLOBS_AHEAD).try_collect::<()>().await?;
            Ok(self.keep_copies(blobs, purpose).await)
        });

        let bytes_in = || self.inner().counters.bytes_in.load(Ordering::Relaxed);
        let mut reported = bytes_in();
        let held = loop {
            tokio::select! {
                held = &mut held => break held,
                // The peer sends nothing more, so this is the end of the stream: it no longer wants the copy.
                _ = stream.read_u8() => return Ok(()),
                () = sleep(PROGRESS_PERIOD) => {}
            }
            if std::mem::replace(&mut reported, bytes_in()) != reported {
                wire::send_status(stream, BlobWireStatus::Busy).await?;
            }
        };

        let status = match held {
            Ok(status) => status,
            Err(FetchError { error, .. }) => {
                tracing::debug!(%peer, %error, "cannot store a copy of blobs for a peer");
                if error.is_full() { BlobWireStatus::Full } else { BlobWireStatus::Absent }
            }
        };
        wire::send_status(stream, status).await
    }

    /// Keeps copies that have been fetched for a peer, and syncs them as one group if the peer counts on them. If the
    /// record of their task is still to come, they are protected until it arrives.
    pub(super) async fn keep_copies(&self, blobs: &[BlobRef], purpose: CopyPurpose) -> BlobWireStatus {
        let store = Arc::clone(&self.inner().store);
        let hashes = Vec::from_iter(blobs.iter().map(|blob| blob.hash));
        let keep = move || {
            if purpose != CopyPurpose::Reader {
                store.make_all_durable(&hashes)?;
            }
            if let CopyPurpose::ResultsOf(task) = purpose {
                store.expect_results(task, &hashes);
            }
            let has_record = purpose == CopyPurpose::AfterRecords;
            let find = |hash| if has_record { store.touch(hash) } else { store.expect_copy(hash) };
            Ok(hashes.iter().all(|hash| find(hash).is_some()))
        };

        match self.blocking(keep).await {
            Ok(true) => BlobWireStatus::Here,
            Ok(false) | Err(_) => BlobWireStatus::Absent,
        }
    }
}

/// Sends `HoldAll`, and waits until the peer has understood it.
async fn send_hold_all(stream: &mut Box<dyn PeerStream>, blobs: &[BlobRef], purpose: CopyPurpose) -> io::Result<()> {
    let list = encode_list(blobs);
    wire::send_request(stream, BlobWireRequest::HoldAll { bytes: list.len() as u64, purpose }).await?;
    stream.write_all(&list).await?;
    stream.flush().await?;
    wire::read_status(stream).await.map(drop)
}

/// Reads the list that follows `HoldAll`.
pub(super) async fn read_blobs<R: AsyncRead + Unpin>(stream: &mut R, bytes: u64) -> io::Result<Vec<BlobRef>> {
    let mut list = Vec::new();
    stream.take(bytes.min(REQUEST_BYTES_MAX)).read_to_end(&mut list).await?;
    read_list(&mut &list[..])?.ok_or_else(|| io::Error::new(io::ErrorKind::InvalidData, "not a list of blobs"))
}
