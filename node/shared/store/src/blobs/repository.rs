//! The blob repository of a node, used by the driver, the API and the task handlers. In the background it fetches blobs
//! that local records name, and removes them with the last record that names them.

use super::background::BackgroundFetches;
use super::compression::WireCompression;
use super::copy_watch::CopyWatch;
use super::fetch::SharedFetch;
use super::fetchers::FetcherTable;
use super::laggards::UptakeTable;
use super::links::LinkRates;
use super::reader::BlobReader;
use super::refs::TaskBlobs;
use super::removal::PendingRemovals;
use super::route::FetchRoute;
use super::search::{DROPOUT_MAX, DisconnectReason, FetchError, READER_DROPOUT_MAX};
use super::store::{BlobStore, StoreLimits, TransientUse};
use super::traffic::BlobTraffic;
use super::wire::ChainKey;
use super::{copies, serve};
use rc_node_base::blobs::{BlobError, BlobRow, BlobStats, StoreUsage};
use rc_node_base::boxed;
use rc_node_base::locks::locked;
use rc_node_streams::network::{PeerNetwork, PeerStream};
use rc_scheduler::{BlobHash, BlobRef, DeviceId, TaskId};
use std::collections::{HashMap, HashSet, VecDeque};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock, Weak};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::sync::{Notify, Semaphore, watch};
use tokio::time::Instant;

/// Peers served at once; further ones wait.
const SERVING_MAX: usize = 16;
/// Requests to store a blob that are handled at once; further ones wait.
const HOLDING_MAX: usize = 64;
/// How long a peer that sent wrong data is not asked again for the same blob.
const AVOID_TIME: Duration = Duration::from_secs(600);
const AVOIDED_MAX: usize = 1024;
/// Pause between two checks for missing and unneeded blobs.
const PERIOD: Duration = Duration::from_secs(60);
/// The same pause when unnamed blobs are only kept for a short time.
const PERIOD_MIN: Duration = Duration::from_secs(15);
/// Bytes read from a source at a time.
const READ_BYTES: usize = super::tree::GROUP_BYTES;

/// Fills a buffer anew, with fewer bytes only at the end of the source.
async fn read_part(source: &mut (impl AsyncRead + Unpin), part: &mut Vec<u8>) -> io::Result<()> {
    part.clear();
    part.reserve_exact(READ_BYTES);
    while part.len() < READ_BYTES && source.read_buf(part).await? > 0 {}
    Ok(())
}

/// Counters since the start.
#[derive(Debug, Default)]
pub(super) struct BlobCounters {
    pub(super) fetched: AtomicU64,
    pub(super) bytes_in: AtomicU64,
    pub(super) refused: AtomicU64,
}

pub(super) struct BlobRepositoryInner {
    pub(super) store: Arc<BlobStore>,
    pub(super) network: Arc<dyn PeerNetwork>,
    pub(super) serving: Semaphore,
    pub(super) holding: Semaphore,
    pub(super) asking: Semaphore,
    /// Bytes of the blobs that other devices are asked to store.
    pub(super) copying: AtomicU64,
    pub(super) owed: super::owed::OwedCopyTable,
    pub(super) counters: BlobCounters,
    pub(super) traffic: BlobTraffic,
    pub(super) uptakes: UptakeTable,
    pub(super) flights: Mutex<HashMap<BlobHash, Weak<SharedFetch>>>,
    pub(super) routes: Mutex<HashMap<ChainKey, Weak<FetchRoute>>>,
    /// Changes whenever a fetch has written a group.
    pub(super) grown: watch::Sender<()>,
    pub(super) fetchers: FetcherTable,
    pub(super) links: LinkRates,
    pub(super) compression: WireCompression,
    /// The peers that were connected and are not any more.
    pub(super) down: Mutex<HashMap<DeviceId, DisconnectReason>>,
    /// When each peer last asked for a blob, or got bytes of one.
    pub(super) served: Mutex<HashMap<DeviceId, Instant>>,
    avoided: Mutex<HashMap<(BlobHash, DeviceId), Instant>>,
    pub(super) background: BackgroundFetches,
    pub(super) removals: PendingRemovals,
    pub(super) withheld: Mutex<HashMap<String, HashSet<BlobHash>>>,
    /// The ties that no record backs, the newest first.
    pub(super) shared: Mutex<VecDeque<(BlobHash, super::withheld::BlobTie)>>,
    pub(super) roles: OnceLock<super::withheld::RoleSource>,
    pub(super) wake: Notify,
}

/// The blobs of a node; a cheap clone.
#[derive(Clone)]
pub struct BlobRepository(Arc<BlobRepositoryInner>);

impl std::fmt::Debug for BlobRepository {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("BlobRepository").field(&self.0.store).finish()
    }
}

impl BlobRepository {
    /// Opens the store below `dir` and starts its background work, within a tokio runtime. Blocks for a moment.
    ///
    /// # Errors
    /// The directory cannot be used.
    pub fn open(dir: &Path, limits: StoreLimits, network: Arc<dyn PeerNetwork>) -> io::Result<Self> {
        Self::open_for_tasks(dir, limits, network, Vec::new())
    }

    /// The same for a node, which must name the blobs of its tasks before any can be removed.
    pub fn open_for_tasks(
        dir: &Path,
        limits: StoreLimits,
        network: Arc<dyn PeerNetwork>,
        tasks: Vec<(TaskId, TaskBlobs)>,
    ) -> io::Result<Self> {
        let removed: Vec<_> = tasks.iter().filter(|(_, blobs)| blobs.is_removed()).map(|(task, _)| *task).collect();
        let blobs = Self(Arc::new(BlobRepositoryInner {
            store: BlobStore::open(dir, limits, tasks)?,
            network,
            serving: Semaphore::new(SERVING_MAX),
            holding: Semaphore::new(HOLDING_MAX),
            asking: Semaphore::new(copies::ASKING_MAX),
            copying: AtomicU64::new(0),
            owed: Mutex::default(),
            counters: BlobCounters::default(),
            traffic: BlobTraffic::default(),
            uptakes: UptakeTable::default(),
            flights: Mutex::default(),
            routes: Mutex::default(),
            grown: watch::Sender::default(),
            fetchers: FetcherTable::default(),
            links: LinkRates::default(),
            compression: WireCompression::default(),
            down: Mutex::default(),
            served: Mutex::default(),
            avoided: Mutex::default(),
            background: BackgroundFetches::default(),
            removals: PendingRemovals::default(),
            withheld: Mutex::default(),
            shared: Mutex::default(),
            roles: OnceLock::new(),
            wake: Notify::new(),
        }));

        blobs.remove_soon(removed);
        boxed::spawn(maintain(Arc::downgrade(&blobs.0)));
        Ok(blobs)
    }

    pub(super) fn inner(&self) -> &BlobRepositoryInner {
        &self.0
    }

    /// Serves one stream in the background.
    pub fn serve_stream(&self, peer: DeviceId, stream: Box<dyn PeerStream>) {
        boxed::spawn(serve::serve(self.clone(), peer, stream));
    }

    pub(super) async fn blocking<T: Send + 'static>(
        &self,
        act: impl FnOnce() -> Result<T, BlobError> + Send + 'static,
    ) -> Result<T, BlobError> {
        tokio::task::spawn_blocking(act).await.map_err(io::Error::other)?
    }

    /// Stores all bytes of a source. `bytes` is their number, if known; more than `limit` is refused.
    ///
    /// # Errors
    /// See [`BlobError`]; nothing is stored then.
    pub async fn put(
        &self,
        source: impl AsyncRead + Unpin + Send,
        bytes: Option<u64>,
        limit: u64,
    ) -> Result<BlobRef, BlobError> {
        self.put_as(source, bytes, limit, false).await
    }

    /// The same. A transient blob need not survive a power cut, and goes with its release.
    pub async fn put_as(
        &self,
        source: impl AsyncRead + Unpin + Send,
        bytes: Option<u64>,
        limit: u64,
        is_transient: bool,
    ) -> Result<BlobRef, BlobError> {
        self.put_for(source, bytes, limit, is_transient.then_some(TransientUse::Input)).await
    }

    /// Stores a result of which a waiting client syncs its own copy.
    pub async fn put_transient_result(&self, source: impl AsyncRead + Unpin + Send) -> Result<BlobRef, BlobError> {
        self.put_for(source, None, u64::MAX, Some(TransientUse::Result)).await
    }

    /// Takes a client's copy of the file at `original` out of the store's directory for drafts, as a transient blob.
    pub async fn put_draft(&self, name: String, original: PathBuf) -> Result<BlobRef, BlobError> {
        let store = self.0.store.clone();
        self.blocking(move || store.adopt_draft(&name, original)).await
    }

    async fn put_for(
        &self,
        mut source: impl AsyncRead + Unpin + Send,
        bytes: Option<u64>,
        limit: u64,
        transient: Option<TransientUse>,
    ) -> Result<BlobRef, BlobError> {
        if bytes.is_some_and(|bytes| bytes > limit) {
            return Err(BlobError::TooLong { limit });
        }
        let store = self.0.store.clone();
        let mut writer = self.blocking(move || store.create(bytes)).await?;
        writer.transient = transient;

        let mut part = Vec::new();
        let mut next = Vec::new();
        read_part(&mut source, &mut part).await?;
        while !part.is_empty() {
            if writer.bytes() + part.len() as u64 > limit {
                return Err(BlobError::TooLong { limit });
            }
            // The next part arrives while this one is hashed and written.
            let write = self.blocking(move || writer.write(&part).map(|()| (writer, part)));
            let (written, read) = tokio::join!(write, read_part(&mut source, &mut next));
            (writer, part) = written?;
            read?;
            std::mem::swap(&mut part, &mut next);
        }
        self.blocking(move || writer.finish()).await
    }

    /// Stores a finished result without copying it, and changes its mode and date. `None` if it has to be copied.
    /// `is_meant` checks a second name of the file, which no command can reach.
    pub async fn put_link(
        &self,
        source: PathBuf,
        is_meant: impl FnOnce(&Path) -> bool + Send + 'static,
        is_transient: bool,
    ) -> Result<Option<BlobRef>, BlobError> {
        let store = self.0.store.clone();
        self.blocking(move || {
            let Some(mut writer) = store.create(None)?.link(&source, is_meant)? else { return Ok(None) };
            writer.transient = is_transient.then_some(TransientUse::Result);
            writer.finish().map(Some)
        })
        .await
    }

    /// Longest payload or result in bytes; those are held in memory as a whole.
    #[must_use]
    pub fn payload_bytes_max(&self) -> u64 {
        self.0.store.limits().payload_bytes_max
    }

    /// Longest blob in bytes: the size limit of the store.
    #[must_use]
    pub fn bytes_max(&self) -> u64 {
        self.0.store.limits().bytes_max
    }

    /// Returns the blob if it is complete on this disk, and restarts its grace period.
    #[must_use]
    pub fn here(&self, hash: &BlobHash) -> Option<BlobRef> {
        self.0.store.touch(hash)
    }

    /// Opens a blob for reading; fetches it first if it is not here.
    ///
    /// # Errors
    /// See [`BlobError`].
    pub async fn open_blob(&self, hash: BlobHash, bytes: Option<u64>) -> Result<BlobReader, BlobError> {
        self.ensure(hash, bytes).await?;
        let store = self.0.store.clone();
        Ok(BlobReader::new(self.blocking(move || store.read(&hash)).await?))
    }

    /// Reads a whole blob of at most `limit` bytes.
    ///
    /// # Errors
    /// See [`BlobError`].
    pub async fn load(&self, blob: BlobRef, limit: u64) -> Result<Vec<u8>, BlobError> {
        if blob.bytes > limit {
            return Err(BlobError::TooLong { limit });
        }
        let mut reader = self.open_blob(blob.hash, Some(blob.bytes)).await?;
        let mut all = Vec::new();
        while let Some(part) = reader.next().await? {
            all.extend_from_slice(&part);
        }
        Ok(all)
    }

    /// Returns the file of a blob after checking its whole content; fetches the blob first if necessary. The file stays
    /// as long as an open task needs it, and then until its room is needed or the grace period ends.
    ///
    /// # Errors
    /// See [`BlobError`].
    pub async fn file(&self, hash: BlobHash) -> Result<PathBuf, BlobError> {
        let mut reader = self.open_blob(hash, None).await?;
        if !self.0.store.take_fresh(&hash) {
            while reader.next().await?.is_some() {}
        }
        self.0.store.file(&hash).ok_or(BlobError::Damaged(hash))
    }

    /// Fetches a blob unless it is on this disk. Goes on as long as data arrives, also after dropouts of up to a minute.
    ///
    /// # Errors
    /// See [`BlobError`].
    pub async fn ensure(&self, hash: BlobHash, bytes: Option<u64>) -> Result<BlobRef, BlobError> {
        self.fetch(hash, bytes, None, READER_DROPOUT_MAX).await.map_err(|failed| failed.error)
    }

    /// The same for a task, which tries again later and so waits only for short dropouts.
    pub async fn ensure_for_task(&self, hash: BlobHash, bytes: Option<u64>) -> Result<BlobRef, FetchError> {
        self.fetch(hash, bytes, None, DROPOUT_MAX).await
    }

    pub(super) fn avoids(&self, hash: BlobHash, peer: DeviceId) -> bool {
        locked(&self.0.avoided).get(&(hash, peer)).is_some_and(|until| *until > Instant::now())
    }

    pub(super) fn avoid(&self, hash: BlobHash, peer: DeviceId) {
        let now = Instant::now();
        let mut avoided = locked(&self.0.avoided);
        avoided.retain(|_, until| *until > now);
        if avoided.len() < AVOIDED_MAX {
            avoided.insert((hash, peer), now + AVOID_TIME);
        }
    }

    /// Another device is connected; it may have missing blobs.
    pub fn peer_up(&self, peer: DeviceId) {
        locked(&self.0.down).remove(&peer);
        self.0.background.peer_up();
        self.0.wake.notify_one();
    }

    /// The link to another device is lost.
    pub fn peer_down(&self, peer: DeviceId) {
        locked(&self.0.down).insert(peer, DisconnectReason::Since(Instant::now()));
        self.0.wake.notify_one();
    }

    /// The node of another device has stopped, so no transfer waits for it.
    pub fn peer_stopped(&self, peer: DeviceId) {
        locked(&self.0.down).entry(peer).and_modify(|down| *down = DisconnectReason::Stopped);
    }

    /// The blobs on this disk, at most `limit`.
    #[must_use]
    pub fn list(&self, limit: usize) -> Vec<BlobRow> {
        self.0.store.rows(limit)
    }

    /// The room that the blobs take; cheaper than [`Self::stats`].
    #[must_use]
    pub fn usage(&self) -> StoreUsage {
        self.0.store.usage()
    }

    /// Whether blobs that cannot be evicted fill nine tenths of the store, or have left no room for another blob since
    /// the last call.
    #[must_use]
    pub fn take_shortage(&self) -> bool {
        self.0.store.take_shortage()
    }

    /// The statistics of the repository.
    #[must_use]
    pub fn stats(&self) -> BlobStats {
        let read = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        let counters = &self.0.counters;
        BlobStats {
            usage: self.0.store.usage(),
            missing: self.count_missing(),
            fetched: read(&counters.fetched),
            bytes_in: read(&counters.bytes_in),
            refused: read(&counters.refused),
        }
    }
}

/// Fetches missing blobs and removes unneeded ones, until the node stops.
async fn maintain(inner: Weak<BlobRepositoryInner>) {
    let mut collected = Instant::now();
    let mut watch = CopyWatch::new();
    loop {
        let Some(strong) = inner.upgrade() else { return };
        let blobs = BlobRepository(strong);
        let next = blobs.fetch_missing(&mut watch).await;
        let period = blobs.0.store.grace().clamp(PERIOD_MIN, PERIOD);
        if collected.elapsed() >= period {
            collected = Instant::now();
            let store = blobs.0.store.clone();
            if let Ok(1..) = blobs.blocking(move || Ok(store.collect())).await {
                let used = blobs.0.store.usage();
                tracing::info!(blobs = used.blobs, bytes = used.used, "removed blobs that no task uses; stored now");
            }
        }

        let next = next.map_or(period, |at| at.saturating_duration_since(Instant::now()).min(period));
        // Wakes at once when notified. The time limit also lets the loop notice that the node has stopped.
        let _ = tokio::time::timeout(next, blobs.0.wake.notified()).await;
    }
}
