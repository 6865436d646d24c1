//! The blobs on this disk: files, disk usage, and removal of those no longer needed.
//!
//! A blob is a file named by its hash, next to the list that its groups are checked against. Both are written
//! elsewhere, synced and then renamed into place, so every file in place is complete. Blobs being fetched are in
//! `partial/`; they count towards the limit and are checked again when a fetch continues. Knows nothing about peers.

mod opened;
mod partial;
mod room;
mod writer;

pub(super) use opened::OpenBlob;
pub(super) use partial::PartialBlob;
pub(super) use writer::BlobWriter;

use super::error::BlobError;
use super::refs::BlobReferences;
use super::tree;
use rc_node_base::disk_space::BLOB_SPARE_BYTES;
use rc_scheduler::{BlobHash, BlobRef, TaskId};
use room::RetentionClass;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::Instant;

/// Least size counted for a blob, because even a short file uses disk space.
const BLOB_BYTES_MIN: u64 = 4096;
/// How long a blob stays after its last record was removed: that removal must reach the disk first.
const REMOVAL_DELAY: Duration = Duration::from_secs(60);
const LIST_ENDING: &str = "tree";

/// The limits of a store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StoreLimits {
    /// Total size of all blobs in bytes, including those being fetched.
    pub bytes_max: u64,
    /// How long a blob stays that no task names.
    pub grace: Duration,
    /// Longest payload or result that is held in memory as a whole, in bytes.
    pub payload_bytes_max: u64,
}

impl Default for StoreLimits {
    fn default() -> Self {
        Self { bytes_max: 10 << 30, grace: Duration::from_secs(86_400), payload_bytes_max: 64 << 20 }
    }
}

/// A blob on this disk.
#[derive(Debug)]
struct BlobEntry {
    bytes: u64,
    /// When it was last stored, requested or released.
    touched: Instant,
    /// Kept at least until then, even if no task names it.
    until: Instant,
    worth: RetentionClass,
}

#[derive(Debug, Default)]
struct BlobIndex {
    blobs: BTreeMap<BlobHash, BlobEntry>,
    /// Bytes of blobs and reservations.
    used: u64,
    refs: BlobReferences,
    /// Blobs in use right now, with the number of users.
    pins: BTreeMap<BlobHash, usize>,
}

impl BlobIndex {
    /// Returns whether no task names the blob and nothing uses it.
    fn is_idle(&self, hash: &BlobHash) -> bool {
        self.refs.count(hash) == 0 && !self.pins.contains_key(hash)
    }
}

/// Protects blobs that no task names yet. When dropped, they stay for the grace period.
#[derive(Debug)]
pub struct PinGuard {
    store: Arc<BlobStore>,
    blobs: Vec<BlobHash>,
}

impl Drop for PinGuard {
    fn drop(&mut self) {
        for hash in &self.blobs {
            self.store.touch(hash);
            let mut index = self.store.index();
            if let Some(count) = index.pins.get_mut(hash) {
                *count -= 1;
                if *count == 0 {
                    index.pins.remove(hash);
                }
            }
        }
    }
}

/// A row of the blob list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BlobRow {
    /// Hash and length.
    pub blob: BlobRef,
    /// Number of tasks on this device that name it.
    pub tasks: usize,
}

/// Disk usage of a store.
#[derive(Default, Clone, Copy, Debug, PartialEq, Eq)]
pub struct StoreUsage {
    /// Number of blobs on this disk.
    pub blobs: usize,
    /// Bytes of blobs and of reservations for those being fetched.
    pub used: u64,
    /// The limit.
    pub bytes_max: u64,
}

/// The blobs of one data directory.
#[derive(Debug)]
pub(super) struct BlobStore {
    dir: PathBuf,
    limits: StoreLimits,
    index: Mutex<BlobIndex>,
}

/// Space reserved for arriving bytes. Dropping it releases what was not used.
#[derive(Debug)]
struct SpaceReservation {
    store: Arc<BlobStore>,
    bytes: u64,
}

impl Drop for SpaceReservation {
    fn drop(&mut self) {
        let mut index = self.store.index();
        index.used = index.used.saturating_sub(self.bytes);
    }
}

fn weight(bytes: u64) -> u64 {
    bytes.max(BLOB_BYTES_MIN).saturating_add(tree::list_bytes(bytes))
}

impl BlobStore {
    /// Opens the store below `dir`, and creates it if necessary. Removes unfinished writes of an earlier run, but keeps
    /// unfinished fetches.
    pub(super) fn open(dir: &Path, limits: StoreLimits) -> io::Result<Arc<Self>> {
        let store = Self { dir: dir.to_owned(), limits, index: Mutex::default() };
        for part in ["objects", "partial", "new"] {
            fs::create_dir_all(dir.join(part))?;
        }
        for left in fs::read_dir(dir.join("new"))?.flatten() {
            fs::remove_file(left.path())?;
        }
        let mut index = BlobIndex::default();
        let now = Instant::now();
        for shard in fs::read_dir(dir.join("objects"))?.flatten() {
            for file in fs::read_dir(shard.path())?.flatten() {
                let path = file.path();
                if path.extension().is_some() && !path.with_extension("").exists() {
                    // The list of a blob that was never moved into place.
                    fs::remove_file(&path)?;
                }
                let Some(hash) = file.file_name().to_str().and_then(|name| name.parse().ok()) else { continue };
                let bytes = file.metadata()?.len();
                index.used += weight(bytes);
                let kept =
                    BlobEntry { bytes, touched: now, until: now + limits.grace, worth: RetentionClass::Original };
                index.blobs.insert(hash, kept);
            }
        }
        *store.index() = index;
        Ok(Arc::new(store))
    }

    /// No code that can panic runs under the lock, so a poisoned lock still guards valid data.
    fn index(&self) -> MutexGuard<'_, BlobIndex> {
        self.index.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn path(&self, hash: &BlobHash) -> PathBuf {
        let name = hash.to_string();
        self.dir.join("objects").join(&name[..2]).join(name)
    }

    fn partial_path(&self, hash: &BlobHash) -> PathBuf {
        self.dir.join("partial").join(hash.to_string())
    }

    pub(super) const fn limits(&self) -> StoreLimits {
        self.limits
    }

    /// Returns the blob if it is here, and restarts its grace period.
    pub(super) fn touch(&self, hash: &BlobHash) -> Option<BlobRef> {
        let mut index = self.index();
        let kept = index.blobs.get_mut(hash)?;
        let now = Instant::now();
        kept.touched = now;
        kept.until = kept.until.max(now + self.limits.grace);
        if kept.worth == RetentionClass::Released {
            kept.worth = RetentionClass::Original;
        }
        Some(BlobRef { hash: *hash, bytes: kept.bytes })
    }

    #[cfg(test)]
    fn has(&self, hash: &BlobHash) -> bool {
        self.index().blobs.contains_key(hash)
    }

    /// Protects blobs, present or still to come, until the returned value is dropped.
    pub(super) fn pin(self: &Arc<Self>, blobs: impl IntoIterator<Item = BlobHash>) -> PinGuard {
        let blobs: Vec<_> = blobs.into_iter().collect();
        let mut index = self.index();
        blobs.iter().for_each(|hash| *index.pins.entry(*hash).or_default() += 1);
        drop(index);
        PinGuard { store: Arc::clone(self), blobs }
    }

    /// The file of a blob on this disk.
    pub(super) fn file(&self, hash: &BlobHash) -> Option<PathBuf> {
        self.touch(hash).map(|_| self.path(hash))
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
        OpenBlob::open(self, blob)
    }

    fn reserve(self: &Arc<Self>, bytes: u64) -> Result<SpaceReservation, BlobError> {
        let free = free_bytes(&self.dir)?;
        let asked = weight(bytes);
        if asked.saturating_add(BLOB_SPARE_BYTES) > free {
            return Err(BlobError::NoSpace { free, asked: bytes });
        }
        let (used, limit) = (self.index().used, self.limits.bytes_max);
        if used.saturating_add(asked) > limit && asked <= limit {
            self.make_room(used + asked - limit);
        }
        let mut index = self.index();
        if index.used.saturating_add(asked) > limit {
            return Err(BlobError::Full { used: index.used, limit, asked: bytes });
        }
        index.used += asked;
        drop(index);
        Ok(SpaceReservation { store: Arc::clone(self), bytes: asked })
    }

    /// Records a blob that is in place, and replaces its reservation by its real size.
    fn placed(&self, blob: BlobRef, mut reserved: SpaceReservation, worth: RetentionClass) {
        let now = Instant::now();
        let mut index = self.index();
        let kept = BlobEntry { bytes: blob.bytes, touched: now, until: now + self.limits.grace, worth };
        if index.blobs.insert(blob.hash, kept).is_none() {
            // From here on the blob itself counts instead of the reservation.
            reserved.bytes = reserved.bytes.saturating_sub(weight(blob.bytes));
        }
        // Dropping the reservation takes the lock.
        drop(index);
        drop(reserved);
    }

    /// Removes a blob.
    pub(super) fn remove(&self, hash: &BlobHash) {
        let mut index = self.index();
        let Some(kept) = index.blobs.remove(hash) else { return };
        index.used = index.used.saturating_sub(weight(kept.bytes));
        drop(index);
        let path = self.path(hash);
        for path in [path.with_extension(LIST_ENDING), path] {
            if let Err(error) = fs::remove_file(&path)
                && error.kind() != io::ErrorKind::NotFound
            {
                tracing::warn!(path = %path.display(), %error, "cannot remove a blob's file now; the next start removes it");
            }
        }
    }

    /// Records that a task names these blobs. Returns true if one of them is missing.
    pub(super) fn refer(&self, task: TaskId, blobs: &[BlobRef]) -> bool {
        let mut index = self.index();
        let mut missing = false;
        for blob in blobs {
            index.refs.add(task, *blob);
            missing |= !index.blobs.contains_key(&blob.hash);
        }
        missing
    }

    /// A record was removed; blobs that no other task names are released.
    pub(super) fn forget(&self, task: TaskId) {
        let mut index = self.index();
        let until = Instant::now() + REMOVAL_DELAY.min(self.limits.grace);
        for hash in index.refs.drop_task(task) {
            if let Some(kept) = index.blobs.get_mut(&hash) {
                kept.until = until;
            }
        }
    }

    /// Blobs that local records name but that are missing.
    pub(super) fn missing(&self) -> Vec<BlobRef> {
        let index = self.index();
        index.refs.named().filter(|blob| !index.blobs.contains_key(&blob.hash)).collect()
    }

    /// Returns whether a local record names the blob.
    pub(super) fn is_named(&self, hash: &BlobHash) -> bool {
        self.index().refs.count(hash) > 0
    }

    /// Removes unnamed blobs whose time is over. Blocks. Returns how many were removed.
    pub(super) fn collect(&self) -> usize {
        let now = Instant::now();
        let over: Vec<_> = {
            let index = self.index();
            let over = index.blobs.iter().filter(|(hash, kept)| kept.until <= now && index.is_idle(hash));
            over.map(|(hash, _)| *hash).collect()
        };
        over.iter().for_each(|hash| self.remove(hash));
        self.collect_partials();
        over.len()
    }

    /// Removes partial blobs that no task names and that have not grown during the grace period.
    fn collect_partials(&self) {
        let Ok(files) = fs::read_dir(self.dir.join("partial")) else { return };
        for file in files.flatten() {
            let path = file.path();
            let hash = path.file_stem().and_then(|name| name.to_str()?.parse::<BlobHash>().ok());
            let named = hash.is_some_and(|hash| self.is_named(&hash));
            // Both times come from the file system's clock.
            let age = file.metadata().and_then(|meta| meta.modified()).ok().and_then(|at| at.elapsed().ok());
            if !named && age.is_some_and(|age| age > self.limits.grace) {
                // The file may already be gone; a remaining one is tried again next time.
                let _ = fs::remove_file(&path);
            }
        }
    }

    /// How long an unnamed blob is kept.
    pub(super) fn grace(&self) -> Duration {
        self.limits.grace
    }

    /// The store's disk usage.
    pub(super) fn usage(&self) -> StoreUsage {
        let index = self.index();
        StoreUsage { blobs: index.blobs.len(), used: index.used, bytes_max: self.limits.bytes_max }
    }

    /// The blobs on this disk, ordered by hash, at most `limit`.
    pub(super) fn rows(&self, limit: usize) -> Vec<BlobRow> {
        let index = self.index();
        let row = |(hash, kept): (&BlobHash, &BlobEntry)| BlobRow {
            blob: BlobRef { hash: *hash, bytes: kept.bytes },
            tasks: index.refs.count(hash),
        };
        index.blobs.iter().take(limit).map(row).collect()
    }
}

#[cfg(unix)]
fn free_bytes(dir: &Path) -> io::Result<u64> {
    let stat = rustix::fs::statvfs(dir)?;
    Ok(stat.f_bavail.saturating_mul(stat.f_frsize))
}

#[cfg(not(unix))]
fn free_bytes(dir: &Path) -> io::Result<u64> {
    let space = rc_node_base::disk_space::file_system_space(dir);
    space.map(|(_, available)| available).ok_or_else(|| io::Error::other("the disk's free space is unknown"))
}

/// Makes renames within a directory durable. Only Unix can sync directories.
fn sync_dir(dir: &Path) -> io::Result<()> {
    if cfg!(unix) { File::open(dir)?.sync_all() } else { Ok(()) }
}

/// Moves a finished file and its list into place: the list first, so that a blob always has one.
fn put_in_place(store: &BlobStore, tree: &tree::HashTree, from: &Path) -> io::Result<()> {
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
        file.sync_all()?;
        fs::rename(&fresh, &name)?;
    }
    fs::rename(from, &to)?;
    sync_dir(shard)?;
    sync_dir(&store.dir.join("objects"))
}

#[cfg(test)]
mod tests;
