//! Fetches the blobs that local records name, in the background.

use super::search::FetchError;
use super::service::{BlobService, locked};
use rc_node_base::boxed;
use rc_scheduler::{BlobHash, BlobRef};
use std::collections::{HashMap, HashSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::time::Instant;

/// Blobs fetched at once in the background.
const BACKGROUND_MAX: usize = 2;
/// Pause between two attempts to fetch a blob that no peer seems to have.
const PAUSE_FIRST: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(60);

/// The state of fetching in the background.
pub(super) struct BackgroundFetches {
    /// Time of the next attempt, and the pause after it.
    pauses: Mutex<HashMap<BlobHash, (Instant, Duration)>>,
    turns: Arc<Semaphore>,
    /// Blobs being fetched in the background.
    trying: Mutex<HashSet<BlobHash>>,
}

impl Default for BackgroundFetches {
    fn default() -> Self {
        Self { pauses: Mutex::default(), turns: Arc::new(Semaphore::new(BACKGROUND_MAX)), trying: Mutex::default() }
    }
}

impl BackgroundFetches {
    /// Another device is connected; it may have missing blobs.
    pub(super) fn peer_up(&self) {
        locked(&self.pauses).clear();
    }
}

impl BlobService {
    /// Missing blobs whose next attempt is due.
    fn due(&self) -> Vec<BlobRef> {
        let now = Instant::now();
        let missing = self.inner().store.missing();
        let mut pauses = locked(&self.inner().background.pauses);
        pauses.retain(|hash, _| missing.iter().any(|blob| blob.hash == *hash));
        missing.into_iter().filter(|blob| pauses.get(&blob.hash).is_none_or(|(at, _)| *at <= now)).collect()
    }

    /// Starts fetching missing blobs while there is capacity; each finished fetch checks again.
    pub(super) fn fetch_missing(&self) {
        for blob in self.due() {
            if locked(&self.inner().background.trying).contains(&blob.hash) {
                continue;
            }
            let Ok(turn) = Arc::clone(&self.inner().background.turns).try_acquire_owned() else { return };
            locked(&self.inner().background.trying).insert(blob.hash);
            let blobs = self.clone();
            boxed::spawn(async move {
                let fetched = blobs.ensure_for_task(blob.hash, Some(blob.bytes)).await;
                let mut pauses = locked(&blobs.inner().background.pauses);
                match fetched {
                    Ok(_) => drop(pauses.remove(&blob.hash)),
                    Err(FetchError { error, .. }) => {
                        tracing::debug!(blob = %blob.hash, %error, "cannot yet fetch a blob that a task needs");
                        let again = |(_, pause): &(Instant, Duration)| (*pause * 2).min(PAUSE_MAX);
                        let pause = pauses.get(&blob.hash).map_or(PAUSE_FIRST, again);
                        pauses.insert(blob.hash, (Instant::now() + pause, pause));
                    }
                }
                drop(pauses);
                locked(&blobs.inner().background.trying).remove(&blob.hash);
                drop(turn);
                blobs.inner().wake.notify_one();
            });
        }
    }

    #[cfg(test)]
    pub(super) fn next_pause(&self, hash: &BlobHash) -> Option<Duration> {
        locked(&self.inner().background.pauses).get(hash).map(|(_, pause)| *pause)
    }

    pub(super) fn next_try(&self) -> Option<Instant> {
        locked(&self.inner().background.pauses).values().map(|(at, _)| *at).min()
    }
}
