//! The blobs on this disk: files, disk usage, and removal of those no longer needed.
//!
//! A blob is a file named by its hash, next to the list that its groups are checked against. Both are written
//! elsewhere, synced and then renamed into place, so every file in place is complete, except for [`unsynced`] ones.
//! Blobs being fetched are in
//! `partial/`; they count towards the limit and are checked again when a fetch continues. [`index`] knows why each blob
//! is here, and [`eviction`] chooses those that go. Knows nothing about peers.

mod drafts;
mod eviction;
mod expected;
mod index;
mod journal;
mod lending;
mod opened;
mod partial;
mod reports;
mod room;
mod scan;
mod similar;
mod unsynced;
mod writer;

pub(super) use opened::OpenBlob;
pub(super) use partial::PartialBlob;
pub(super) use unsynced::TransientUse;
pub(super) use writer::BlobWriter;

use super::holdings::BlobUse;
use super::list::read_list;
use super::refs::{ClaimKind, TaskBlobs};
use super::tree;
use index::{BlobEntry, BlobIndex, RECENT, RECENT_COPY, REMOVAL_DELAY};
use rc_node_base::blobs::BlobError;
use rc_node_base::disks::disk_space::file_system_space;
use rc_node_base::durable::sync_dir;
use rc_node_base::locks::{locked, unpoisoned};
use rc_scheduler::{BlobHash, BlobRef, DeviceId, TaskId};
use room::SpaceReservation;
use std::collections::HashMap;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, RwLock};
use std::time::Duration;
use unsynced::UnsyncedBlob;

/// Least size counted for a blob, because even a short file uses disk space.
const BLOB_BYTES_MIN: u64 = 4096;
/// The default limit on a small disk, where only the free space limits the store.
const DEFAULT_BYTES_MIN: u64 = 10 << 30;
const LIST_ENDING: &str = "tree";

/// The limits of a store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StoreLimits {
    /// Total size of all blobs in bytes, including those being fetched. The default, `u64::MAX`, stands for three
    /// quarters of the disk, and at least 10 GiB.
    pub bytes_max: u64,
    /// How long a blob stays that no task names.
    pub grace: Duration,
    /// Longest payload or result that is held in memory as a whole, in bytes.
    pub payload_bytes_max: u64,
}

impl Default for StoreLimits {
    fn default() -> Self {
        Self { bytes_max: u64::MAX, grace: Duration::from_secs(86_400), payload_bytes_max: 64 << 20 }
    }
}

impl StoreLimits {
    /// These limits on a disk of `disk_bytes`. A file and its result fit wherever their copies in a work directory do.
    fn on_disk(self, disk_bytes: u64) -> Self {
        let of_disk = (disk_bytes / 4 * 3).max(DEFAULT_BYTES_MIN);
        Self { bytes_max: if self.bytes_max == u64::MAX { of_disk } else { self.bytes_max }, ..self }
    }
}

/// Where a new blob comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum BlobOrigin {
    /// A client or a task wrote it, so no other device may have it.
    Original,
    /// The same, but its file is not synced.
    Unsynced(TransientUse),
    /// It was fetched from a device that has it.
    Copy,
    /// The same, but nobody counts on it yet, so its file is not synced.
    UnsyncedCopy,
}

impl BlobOrigin {
    const fn transient_use(self) -> Option<TransientUse> {
        match self {
            Self::Original | Self::Copy => None,
            Self::Unsynced(used_as) => Some(used_as),
            Self::UnsyncedCopy => Some(TransientUse::Copy),
        }
    }
}

/// Protects blobs and their members. When dropped, they stay for the grace period unless their room is needed.
#[derive(Debug)]
pub struct PinGuard {
    store: Arc<BlobStore>,
    blobs: Vec<BlobHash>,
    is_use: bool,
}

impl PinGuard {
    /// Its end counts as no use of the blobs, which the store would write down.
    #[must_use]
    pub const fn without_use(mut self) -> Self {
        self.is_use = false;
        self
    }
}

impl Drop for PinGuard {
    fn drop(&mut self) {
        let mut index = self.store.index();
        for hash in &self.blobs {
            if self.is_use {
                index.touch(hash);
            }
            index.unpin(hash);
        }
    }
}

/// The blobs of one data directory.
#[derive(Debug)]
pub(super) struct BlobStore {
    pub(super) dir: PathBuf,
    /// The parent of the unpacked directories. It is outside of `dir`, which commands may be unable to enter.
    pub(super) unpacked_root: OnceLock<PathBuf>,
    limits: StoreLimits,
    index: Mutex<BlobIndex>,
    /// Shared while a file is moved into place, and exclusive while files are chosen and deleted, so that the index and
    /// the files agree. Taken before `index`.
    files: RwLock<()>,
    /// The number of lines in the journal; `None` if it must be written anew. Taken before `index`.
    journal_lines: Mutex<Option<usize>>,
    /// The bytes that gave way at the last collection.
    evictable: AtomicU64,
    /// A blob has been refused for lack of room since the last look.
    has_refused: AtomicBool,
    unsynced: Mutex<HashMap<BlobHash, UnsyncedBlob>>,
    /// Held while the file of a blob leaves the store or returns. Taken before `unsynced`.
    lending: Mutex<()>,
    /// Whether the name of each directory in `objects` is known to be on the disk.
    named_shards: [AtomicBool; 256],
    /// The size of an imagined disk that has only this store on it.
    #[cfg(test)]
    disk_bytes: OnceLock<u64>,
}

impl Drop for BlobStore {
    fn drop(&mut self) {
        self.save();
    }
}

fn weight(bytes: u64) -> u64 {
    bytes.max(BLOB_BYTES_MIN).saturating_add(tree::list_bytes(bytes))
}

impl BlobStore {
    /// Opens the store below `dir` for the tasks on this disk, and creates it if necessary.
    pub(super) fn open(dir: &Path, limits: StoreLimits, tasks: Vec<(TaskId, TaskBlobs)>) -> io::Result<Arc<Self>> {
        let (journal, lines) = journal::read(dir);
        let (index, markers) = scan::scan(dir, limits.grace, &journal, tasks)?;
        let store = Self {
            index: Mutex::new(index),
            dir: dir.to_owned(),
            unpacked_root: OnceLock::new(),
            limits: limits.on_disk(file_system_space(dir).map_or(0, |(total, _)| total)),
            files: RwLock::default(),
            journal_lines: Mutex::new(lines),
            evictable: AtomicU64::new(0),
            has_refused: AtomicBool::new(false),
            unsynced: Mutex::default(),
            lending: Mutex::default(),
            named_shards: std::array::from_fn(|_| AtomicBool::new(false)),
            #[cfg(test)]
            disk_bytes: OnceLock::new(),
        };

        let store = Arc::new(store);
        store.check_unsynced(&markers)?;
        store.collect();
        Ok(store)
    }

    fn index(&self) -> MutexGuard<'_, BlobIndex> {
        locked(&self.index)
    }

    pub(super) fn path(&self, hash: &BlobHash) -> PathBuf {
        let name = hash.to_string();
        self.dir.join("objects").join(&name[..2]).join(name)
    }

    fn partial_path(&self, hash: &BlobHash) -> PathBuf {
        self.dir.join("partial").join(hash.to_string())
    }

    pub(super) const fn limits(&self) -> StoreLimits {
        self.limits
    }

    /// Returns the blob if it is here, and notes its use.
    pub(super) fn touch(&self, hash: &BlobHash) -> Option<BlobRef> {
        self.index().touch(hash).map(|entry| BlobRef { hash: *hash, bytes: entry.bytes })
    }

    /// The same, and protects the blob like a new upload.
    pub(super) fn expect_task(&self, hash: &BlobHash) -> Option<BlobRef> {
        self.make_durable(hash).ok()?;
        self.index().expect_task(hash, None, RECENT)
    }

    /// Protects a blob that another device has, too.
    pub(super) fn expect_copy(&self, hash: &BlobHash) -> Option<BlobRef> {
        self.index().expect_task(hash, None, RECENT_COPY)
    }

    #[cfg(test)]
    fn has(&self, hash: &BlobHash) -> bool {
        self.index().blobs.contains_key(hash)
    }

    /// Protects blobs, present or still to come, until the returned value is dropped.
    pub(super) fn pin(self: &Arc<Self>, blobs: impl IntoIterator<Item = BlobHash>) -> PinGuard {
        let blobs: Vec<_> = blobs.into_iter().collect();
        let mut index = self.index();
        blobs.iter().for_each(|hash| index.pin(*hash));
        drop(index);
        PinGuard { store: Arc::clone(self), blobs, is_use: true }
    }

    /// The file of a blob on this disk.
    pub(super) fn file(&self, hash: &BlobHash) -> Option<PathBuf> {
        self.touch(hash)?;
        self.take_back(hash).ok().map(|()| self.path(hash))
    }

    /// Starts a blob whose hash is not known yet. `bytes` is its length, if known. Blocks.
    pub(super) fn create(self: &Arc<Self>, bytes: Option<u64>) -> Result<BlobWriter, BlobError> {
        BlobWriter::new(self, bytes)
    }

    /// Starts or continues fetching a blob. Blocks.
    pub(super) fn partial(self: &Arc<Self>, blob: BlobRef) -> Result<PartialBlob, BlobError> {
        PartialBlob::open(self, blob)
    }

    /// Opens a blob on this disk for reading. Blocks.
    pub(super) fn read(self: &Arc<Self>, hash: &BlobHash) -> Result<OpenBlob, BlobError> {
        let blob = self.touch(hash).ok_or(BlobError::Missing { hash: *hash, asked: 0, why: String::new() })?;
        self.take_back(hash)?;
        OpenBlob::open(self, blob)
    }

    /// Moves a finished file into place, and replaces its reservation by its real size. Blocks.
    fn place(
        &self,
        tree: &tree::HashTree,
        from: &Path,
        reserved: &mut SpaceReservation,
        origin: BlobOrigin,
    ) -> io::Result<()> {
        let blob = tree.blob();
        let members = read_members(from)?;
        let _files = unpoisoned(self.files.read());
        put_in_place(self, tree, from, origin.transient_use().is_none())?;

        let mut index = self.index();
        let is_new = !index.blobs.contains_key(&blob.hash);
        if let Some(used_as) = origin.transient_use() {
            locked(&self.unsynced)
                .insert(blob.hash, UnsyncedBlob { bytes: blob.bytes, used_as, is_fresh: true, loan: None });
        }

        if is_new {
            index.insert(blob.hash, BlobEntry { bytes: blob.bytes, ..BlobEntry::default() }, members);
        }

        index.used = index.used.saturating_sub(std::mem::take(&mut reserved.bytes));
        index.touch(&blob.hash);
        if !matches!(origin, BlobOrigin::Copy | BlobOrigin::UnsyncedCopy) {
            index.expect_task(&blob.hash, Some(reserved.began), RECENT);
        } else if index.claimed_as(&blob.hash) == BlobUse::Cached {
            // A copy for a task that has ended meanwhile waits for no other one.
            index.expect_task(&blob.hash, Some(reserved.began), RECENT_COPY);
        }

        drop(index);
        // Two writers have had the same content at once.
        if is_new { Ok(()) } else { self.make_durable(&blob.hash) }
    }

    /// Replaces the blobs of a task; `None` if its record is gone. Returns whether it wants one that is missing.
    pub(super) fn set_task(&self, task: TaskId, blobs: Option<TaskBlobs>) -> bool {
        self.index().set_task(task, blobs)
    }

    /// Notes that a client does not need a blob any more. Returns whether it is here, and the device that keeps it for
    /// that client.
    pub(super) fn release(&self, hash: &BlobHash) -> (bool, Option<DeviceId>) {
        let mut index = self.index();
        let is_here = index.blobs.get_mut(hash).map(|entry| entry.fresh = None).is_some();
        index.release(hash, REMOVAL_DELAY);
        let holder = index.take_result(hash, REMOVAL_DELAY);
        drop(index);
        self.save();
        (is_here, holder)
    }

    /// Another device says that its reader is done with an awaited result.
    pub(super) fn taken(&self, hash: &BlobHash) {
        self.index().take_result(hash, REMOVAL_DELAY);
        self.save();
    }

    /// Another device has all of a blob. If that is the awaited result of one task, and the device waits for its reader,
    /// it keeps the blob from now on; any other one only caches it. Of several tasks it is not known whose reader came.
    pub(super) fn delivered(&self, hash: &BlobHash, to: DeviceId) {
        let mut index = self.index();
        let is_partner = |task| index.refs.tasks.get(&task).is_some_and(|blobs| blobs.partner == Some(to));
        let claims = index.refs.blobs.get(hash).filter(|claims| claims.awaited == claims.taken + 1);
        if claims.is_some_and(|claims| claims.of_kind(ClaimKind::AwaitedResult).any(is_partner)) {
            // The receiver may die before it stores the last group, so the blob stays for the grace period.
            index.take_result(hash, self.limits.grace);
            drop(index);
            self.save();
        }
    }

    /// How long an unnamed blob is kept.
    pub(super) fn grace(&self) -> Duration {
        self.limits.grace
    }
}

/// The members of the list in a file; `None` if it is no list.
fn read_members(path: &Path) -> io::Result<Option<Vec<BlobRef>>> {
    read_list(&mut io::BufReader::new(File::open(path)?))
}

/// Moves a finished file and its list into place: the list first, so that a blob always has one.
fn put_in_place(store: &BlobStore, tree: &tree::HashTree, from: &Path, syncs: bool) -> io::Result<()> {
    let to = store.path(&tree.blob().hash);
    let shard = to.parent().unwrap_or(&store.dir);
    fs::create_dir_all(shard)?;
    let list = tree.to_bytes();
    if !list.is_empty() {
        let name = to.with_extension(LIST_ENDING);
        let mut fresh = from.as_os_str().to_owned();
        fresh.push(".list");
        let fresh = PathBuf::from(fresh);
        let mut file = File::create(&fresh)?;
        file.write_all(&list)?;
        if syncs {
            file.sync_all()?;
        }
        fs::rename(&fresh, &name)?;
    }
    fs::rename(from, &to)?;
    if !syncs {
        return Ok(());
    }

    sync_dir(shard)?;
    let is_named = &store.named_shards[usize::from(tree.blob().hash.0[0])];
    if !is_named.load(Ordering::Relaxed) {
        sync_dir(&store.dir.join("objects"))?;
        is_named.store(true, Ordering::Relaxed);
    }
    Ok(())
}

#[cfg(test)]
mod tests;
