//! The part of the blob repository that tells the store what is needed, and asks it what it holds and why.

use super::holdings::{BlobHolding, BlobUse, FreedSpace};
use super::refs::TaskBlobs;
use super::repository::BlobRepository;
use super::store::{BlobStore, PinGuard};
use super::wire::{self, BlobWireRequest};
use rc_node_base::blobs::BlobError;
use rc_node_base::boxed;
use rc_node_base::units::show_size;
use rc_scheduler::{BlobHash, BlobRef, DeviceId, TaskId};
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

/// Time for telling a holder that its result was taken.
const TELL_TIME_MAX: Duration = Duration::from_secs(20);

impl BlobRepository {
    pub(super) async fn with_store<T: Default + Send + 'static>(
        &self,
        act: impl FnOnce(&BlobStore) -> T + Send + 'static,
    ) -> T {
        let store = Arc::clone(&self.inner().store);
        // An error means that the node is stopping.
        self.blocking(move || Ok(act(&store))).await.unwrap_or_default()
    }

    /// Called when a record is about to change on disk: keeps its blobs as it needs them now, and fetches missing ones.
    pub fn refer(&self, task: TaskId, blobs: TaskBlobs) {
        let is_removed = blobs.is_removed();
        if self.inner().store.set_task(task, Some(blobs)) {
            self.inner().wake.notify_one();
        }
        if is_removed {
            self.remove_soon([task]);
        }
    }

    /// Called when a record is about to be removed.
    pub fn forget(&self, task: TaskId) {
        self.inner().store.set_task(task, None);
    }

    /// Whether the record of a task on this disk has blobs.
    #[must_use]
    pub fn has_blobs_of(&self, task: TaskId) -> bool {
        self.inner().store.has_blobs_of(task)
    }

    /// Protects blobs and their members, present or still to come, until the returned value is dropped.
    pub fn pin(&self, blobs: impl IntoIterator<Item = BlobHash>) -> PinGuard {
        self.inner().store.pin(blobs)
    }

    /// Returns the blob if it is here, and protects it and its members like a new upload, until a task names it.
    #[must_use]
    pub fn expect_task(&self, hash: &BlobHash) -> Option<BlobRef> {
        self.inner().store.expect_task(hash)
    }

    /// Moves the file of an input to `to`, if only one command reads it. Otherwise the caller copies it. Blocks.
    #[must_use]
    pub fn lend(&self, hash: &BlobHash, to: &Path) -> Option<Arc<std::fs::File>> {
        self.inner().store.lend(hash, to)
    }

    /// Gives a lent input a file of its own again, which outlasts the node's process. Blocks.
    pub fn take_back(&self, hash: &BlobHash) {
        // The next reader tries again.
        drop(self.inner().store.take_back(hash));
    }

    /// Notes that this device does not need a blob any more, or that one reader has it as its result. It gives way
    /// first, and goes soon unless a task names or needs it. Returns `false` if it is not here.
    #[must_use]
    pub fn release(&self, hash: &BlobHash) -> bool {
        let (is_here, holder) = self.inner().store.release(hash);
        if self.inner().store.is_unsynced_input(hash) {
            let store = Arc::clone(&self.inner().store);
            let hash = *hash;
            tokio::task::spawn_blocking(move || store.drop_unsynced(&hash));
        }

        if let Some(holder) = holder {
            // The holder sees no fetch if the reader skips the file, or if this device had the same content already.
            let network = Arc::clone(&self.inner().network);
            let request = BlobWireRequest::Taken { hash: *hash };
            let tell = async move {
                let mut stream = network.open(holder).await?;
                wire::send_request(&mut stream, request).await?;
                wire::read_status(&mut stream).await
            };
            // A holder that does not hear this keeps the result as long as the task.
            boxed::spawn(async move { drop(tokio::time::timeout(TELL_TIME_MAX, tell).await) });
        }
        is_here
    }

    /// The blobs on this disk, the most recently used first, without members that no task names.
    #[must_use]
    pub fn holdings(&self) -> Vec<BlobHolding> {
        self.inner().store.holdings()
    }

    /// The bytes that count towards the limit, by their use.
    #[must_use]
    pub fn bytes_by_use(&self) -> BTreeMap<BlobUse, u64> {
        self.inner().store.bytes_by_use()
    }

    /// The bytes that do not give way, in words: "20.0 MiB (result), 4.0 KiB (new upload)".
    #[must_use]
    pub fn describe_kept(&self) -> String {
        let kept = self.bytes_by_use().into_iter().rev().filter(|(used_as, _)| !used_as.gives_way());
        kept.map(|(used_as, bytes)| format!("{} ({})", show_size(bytes), used_as.words()))
            .collect::<Vec<_>>()
            .join(", ")
    }

    /// The bytes that gave way at the last periodic check.
    #[must_use]
    pub fn evictable_bytes(&self) -> u64 {
        self.inner().store.evictable_bytes()
    }

    /// The blobs of which records want a copy on this disk, without their members, once for each task; with
    /// `only_missing`, those that are not whole.
    #[must_use]
    pub fn wanted_by_task(&self, only_missing: bool) -> Vec<(TaskId, BlobRef)> {
        self.inner().store.wanted_by_task(only_missing)
    }

    /// The results on this disk that wait for their readers, each with the other device that would keep it for them.
    #[must_use]
    pub fn unfetched_results(&self) -> Vec<(BlobRef, DeviceId)> {
        self.inner().store.unfetched_results()
    }

    /// Whether the record of a task wants a copy of a blob on this disk.
    #[must_use]
    pub fn wants_for(&self, task: TaskId, hash: &BlobHash) -> bool {
        self.inner().store.wants_for(task, hash)
    }

    /// The length of a blob on this disk, with those of its members.
    #[must_use]
    pub fn total_bytes(&self, hash: &BlobHash) -> Option<u64> {
        self.inner().store.total_bytes(hash)
    }

    /// Whether a blob is here with all its members.
    #[must_use]
    pub fn is_whole(&self, hash: &BlobHash) -> bool {
        self.inner().store.is_whole(hash)
    }

    /// Removes all blobs that give way.
    pub async fn prune(&self) -> FreedSpace {
        self.with_store(BlobStore::prune).await
    }

    /// A blocking function that evicts blobs until the disk has so many bytes free, or no evictable blob is left.
    pub fn evictor(&self) -> impl Fn(u64) + Send + Sync + use<> {
        let store = Arc::downgrade(&self.inner().store);
        move |bytes| {
            if let Some(store) = store.upgrade() {
                store.evict_towards(bytes);
            }
        }
    }

    /// Removes blobs that give way until the disk has `bytes` free; none if that is not enough. Returns whether it has.
    pub async fn make_disk_room(&self, bytes: u64) -> bool {
        self.with_store(move |store| store.make_disk_room(bytes)).await
    }

    /// Makes room for the `bytes` in the directory `root/HASH` that are not links to blobs, before they are written.
    /// From then on the blob stays until its room is needed, and the directory is removed with it. `root` is always the
    /// same, and the caller empties it at each start.
    ///
    /// # Errors
    /// There is no room, or the blob is not here.
    pub async fn reserve_unpacked(&self, root: &Path, hash: BlobHash, bytes: u64) -> Result<(), BlobError> {
        let store = Arc::clone(&self.inner().store);
        store.unpacked_root.get_or_init(|| root.to_owned());
        self.blocking(move || store.reserve_unpacked(hash, bytes)).await
    }

    /// Stops counting so many of those bytes, which have left the blob's directory.
    pub fn release_unpacked(&self, hash: &BlobHash, bytes: u64) {
        self.inner().store.release_unpacked(hash, bytes);
    }
}
