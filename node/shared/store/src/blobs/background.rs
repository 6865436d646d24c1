//! Fetches the blobs that local records name, in the background: short ones at once, large ones if [`CopyWatch`] finds
//! that this device has to (rule 31b).

use super::copy_watch::CopyWatch;
use super::repository::BlobRepository;
use super::search::FetchError;
use super::survey::CopyStanding;
use rc_node_base::boxed;
use rc_node_base::locks::locked;
use rc_scheduler::{BlobHash, BlobRef, DeviceId, TaskId};
use std::collections::{BTreeSet, HashMap, HashSet, VecDeque};
use std::sync::{Mutex, OnceLock};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Up to this many bytes, the blobs of a task follow its record to every device: asking would save little.
pub(super) const SHORT_BYTES_MAX: u64 = 1 << 20;
/// Blobs fetched at once in the background.
const WORKERS_MAX: usize = 2;
/// Pause between two attempts to fetch a blob that no peer seems to have.
const PAUSE_FIRST: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(60);
/// Rest after a pass for each missing blob, so that a stream of new tasks does not keep the CPU busy with the old ones.
const REST_PER_BLOB: Duration = Duration::from_micros(50);

/// Sends the records of tasks to a device, without waiting.
pub(super) type RecordSender = Box<dyn Fn(Vec<TaskId>, DeviceId) + Send + Sync>;

/// The state of fetching in the background.
#[derive(Default)]
pub(super) struct BackgroundFetches {
    /// This device, and its way to send records.
    pub(super) driver: OnceLock<(DeviceId, RecordSender)>,
    pub(super) news: Mutex<ClusterNews>,
    state: Mutex<FetchQueue>,
}

/// Events that [`CopyWatch`] has yet to see.
#[derive(Clone, Default)]
pub(super) struct ClusterNews {
    pub(super) has_new_peer: bool,
    /// All devices that have left the cluster or were revoked.
    pub(super) departed: BTreeSet<DeviceId>,
}

#[derive(Default)]
struct FetchQueue {
    /// Each blob with whether its members are fetched, too.
    waiting: VecDeque<(BlobRef, bool)>,
    /// The blobs in `waiting`, and those that the workers have taken.
    taken: HashSet<BlobHash>,
    workers: usize,
    /// The number of callers that fetch each blob with its members, for whatever purpose.
    coming: HashMap<BlobHash, usize>,
    /// The time of the next attempt after a failure, and the pause before it.
    failed: HashMap<BlobHash, (Instant, Duration)>,
    /// The blobs of which this device has found too few copies.
    short: HashSet<BlobHash>,
    /// The blobs that enough other devices keep for all their tasks.
    kept: HashSet<BlobHash>,
}

/// Tells other devices that a blob is on its way here, until this is dropped.
pub(super) struct ComingGuard<'a>(&'a BackgroundFetches, BlobHash);

impl Drop for ComingGuard<'_> {
    fn drop(&mut self) {
        let coming = &mut locked(&self.0.state).coming;
        if let Some(count @ 2..) = coming.remove(&self.1) {
            coming.insert(self.1, count - 1);
        }
    }
}

impl BackgroundFetches {
    /// Another device is connected; it may have missing blobs.
    pub(super) fn peer_up(&self) {
        locked(&self.state).failed.clear();
        locked(&self.news).has_new_peer = true;
    }

    pub(super) fn coming(&self, hash: BlobHash) -> ComingGuard<'_> {
        *locked(&self.state).coming.entry(hash).or_default() += 1;
        ComingGuard(self, hash)
    }

    /// Whether this device is fetching a missing blob, or is ready to.
    pub(super) fn standing(&self, hash: &BlobHash) -> Option<CopyStanding> {
        let state = locked(&self.state);
        if state.taken.contains(hash) || state.coming.contains_key(hash) {
            return Some(CopyStanding::Coming);
        }
        (state.short.contains(hash) && !state.failed.contains_key(hash)).then_some(CopyStanding::Ready)
    }

    /// The time of the next attempt, if the last one has failed.
    pub(super) fn retry_at(&self, hash: &BlobHash) -> Option<Instant> {
        locked(&self.state).failed.get(hash).map(|(at, _)| *at)
    }

    /// Notes the findings of the latest surveys.
    pub(super) fn set_findings(&self, short: HashSet<BlobHash>, kept: HashSet<BlobHash>) {
        let mut state = locked(&self.state);
        state.short = short;
        state.kept = kept;
    }
}

impl BlobRepository {
    /// Names this device, and the function that sends the records of tasks to a device that has their blobs.
    pub fn set_driver(&self, me: DeviceId, send_records: impl Fn(Vec<TaskId>, DeviceId) + Send + Sync + 'static) {
        self.inner().background.driver.get_or_init(|| (me, Box::new(send_records)));
    }

    /// Names all devices that have left the cluster or were revoked. Their copies count no more.
    pub fn set_departed(&self, departed: BTreeSet<DeviceId>) {
        locked(&self.inner().background.news).departed = departed;
        self.inner().wake.notify_one();
    }

    /// The number of blobs that local records need, and that neither this device nor enough others keep.
    pub(super) fn count_missing(&self) -> usize {
        let missing: HashSet<_> = self.wanted_by_task(true).iter().map(|(_, blob)| blob.hash).collect();
        missing.difference(&locked(&self.inner().background.state).kept).count()
    }

    /// Starts the fetches that are due. Returns when to look again, unless something happens before.
    pub(super) async fn fetch_missing(&self, watch: &mut CopyWatch) -> Option<Instant> {
        let background = &self.inner().background;
        let missing = self.wanted_by_task(true);
        let hashes: HashSet<_> = missing.iter().map(|(_, blob)| blob.hash).collect();
        {
            let FetchQueue { waiting, taken, failed, .. } = &mut *locked(&background.state);
            failed.retain(|hash, _| hashes.contains(hash));
            waiting.retain(|(blob, _)| hashes.contains(&blob.hash) || !taken.remove(&blob.hash));
        }

        let mut bytes = HashMap::<TaskId, u64>::new();
        for (task, blob) in &missing {
            let sum = bytes.entry(*task).or_default();
            *sum = sum.saturating_add(self.sum_bytes([blob]));
        }

        let rest = REST_PER_BLOB.saturating_mul(u32::try_from(missing.len()).unwrap_or(u32::MAX));
        // The short blobs of a batch add up, and their further copies would take the link from its commands.
        let is_large = |task: &TaskId| bytes[task] > SHORT_BYTES_MAX || self.inner().store.is_of_batch(*task);
        let (large, short): (Vec<_>, Vec<_>) = missing.into_iter().partition(|(task, _)| is_large(task));
        let now = Instant::now();
        let mut retries = Vec::new();

        for (_, blob) in short {
            match background.retry_at(&blob.hash).filter(|at| *at > now) {
                Some(at) => retries.push(at),
                // The length of a list's members is unknown until the list is here.
                None => self.enqueue(blob, self.total_bytes(&blob.hash).is_some()),
            }
        }

        retries.extend(watch.pass(self, large).await);
        if rest >= Duration::from_millis(1) {
            sleep(rest).await;
        }

        retries.into_iter().min()
    }

    /// Has a worker fetch a blob.
    pub(super) fn enqueue(&self, blob: BlobRef, with_members: bool) {
        let mut state = locked(&self.inner().background.state);
        if state.taken.insert(blob.hash) {
            state.waiting.push_back((blob, with_members));
            if state.workers < WORKERS_MAX {
                state.workers += 1;
                boxed::spawn(self.clone().work());
            }
        }
    }

    async fn work(self) {
        let state = &self.inner().background.state;
        let next = || {
            let mut state = locked(state);
            let next = state.waiting.pop_front();
            state.workers -= usize::from(next.is_none());
            next
        };

        while let Some((BlobRef { hash, bytes }, with_members)) = next() {
            let fetched = if with_members {
                self.ensure_with_members(hash, Some(bytes)).await
            } else {
                self.ensure_for_task(hash, Some(bytes)).await
            };

            let mut state = locked(state);
            state.taken.remove(&hash);
            let before = state.failed.remove(&hash);
            if let Err(FetchError { error, .. }) = fetched {
                tracing::debug!(blob = %hash, %error, "cannot yet fetch a blob that a task needs");
                let pause = before.map_or(PAUSE_FIRST, |(_, pause)| (pause * 2).min(PAUSE_MAX));
                state.failed.insert(hash, (Instant::now() + pause, pause));
            }

            self.inner().wake.notify_one();
        }
    }
}
