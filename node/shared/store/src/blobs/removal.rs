//! Deletes the blobs of tasks whose files a user has removed (rule 31k), and counts the bytes.

use super::repository::BlobRepository;
use rc_node_base::boxed;
use rc_node_base::locks::locked;
use rc_scheduler::{BlobHash, TaskId};
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

/// The tasks whose blobs are still to be deleted. A batch brings thousands at once, and one thread deletes them all.
#[derive(Debug, Default)]
pub(super) struct PendingRemovals {
    tasks: Mutex<Vec<TaskId>>,
    deleting: tokio::sync::Mutex<()>,
    freed_bytes: AtomicU64,
}

impl BlobRepository {
    /// Deletes the blobs of these ended tasks in the background, as far as nothing else needs them.
    pub(super) fn remove_soon(&self, tasks: impl IntoIterator<Item = TaskId>) {
        let mut pending = locked(&self.inner().removals.tasks);
        let was_empty = pending.is_empty();
        pending.extend(tasks);
        if was_empty && !pending.is_empty() {
            let blobs = self.clone();
            boxed::spawn(async move { blobs.remove_now(Vec::new()).await });
        }
    }

    /// The same at once. Returns when the blobs of earlier removals are gone, too.
    pub async fn remove_now(&self, mut tasks: Vec<TaskId>) {
        let removals = &self.inner().removals;
        let _deleting = removals.deleting.lock().await;
        tasks.extend(std::mem::take(&mut *locked(&removals.tasks)));
        let freed: u64 = self.with_store(move |store| tasks.iter().map(|task| store.discard(*task).bytes).sum()).await;
        removals.freed_bytes.fetch_add(freed, Ordering::Relaxed);
    }

    /// Deletes those of these blobs that are only cached, with their members. Returns the bytes of those that stay.
    pub async fn drop_cached(&self, blobs: Vec<BlobHash>) -> u64 {
        let hashes = blobs.clone();
        let freed = self.with_store(move |store| store.drop_cached(hashes)).await;
        self.inner().removals.freed_bytes.fetch_add(freed.bytes, Ordering::Relaxed);
        blobs.iter().filter_map(|hash| self.total_bytes(hash)).fold(0, u64::saturating_add)
    }

    /// The bytes that removals have freed since the start.
    #[must_use]
    pub fn removed_bytes(&self) -> u64 {
        self.inner().removals.freed_bytes.load(Ordering::Relaxed)
    }

    /// The free space of the store's disk, if it is known.
    #[must_use]
    pub fn disk_free_bytes(&self) -> Option<u64> {
        self.inner().store.free_bytes().ok()
    }
}
