//! Reserves room for arriving bytes, within the store's limit and on its disk, and deletes the files that give way.

use super::eviction::EvictedFiles;
use super::index::{BlobIndex, RECENT, StoreTime, StoredFile};
use super::{BLOB_BYTES_MIN, BlobError, BlobStore, LIST_ENDING, weight};
use crate::blobs::holdings::FreedSpace;
use rc_node_base::disks::disk_space::BLOB_SPARE_BYTES;
#[cfg(unix)]
use rc_node_base::file_system::set_mode;
use rc_node_base::locks::unpoisoned;
use rc_scheduler::{BlobHash, BlobRef, TaskId};
use std::collections::VecDeque;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::{fs, io};

/// With less free space than this, blobs give way to the disk's other users.
const LOW_DISK_BYTES: u64 = 2 * BLOB_SPARE_BYTES;

/// Space reserved for arriving bytes. Dropping it releases what was not used.
#[derive(Debug)]
pub(super) struct SpaceReservation {
    store: Arc<BlobStore>,
    pub(super) bytes: u64,
    pub(super) began: StoreTime,
    /// The blob that is being fetched. Its unfinished file goes on counting afterwards.
    pub(super) partial: Option<BlobHash>,
}

impl Drop for SpaceReservation {
    fn drop(&mut self) {
        let files = |hash| [self.store.partial_path(hash), self.store.partial_path(hash).with_extension(LIST_ENDING)];
        let lengths = self.partial.iter().flat_map(files).filter_map(|path| Some(path.metadata().ok()?.len()));
        let left = lengths.reduce(u64::saturating_add);
        let mut index = self.store.index();
        index.used = index.used.saturating_sub(self.bytes);
        index.arriving.remove(&self.began);
        if let (Some(hash), Some(bytes)) = (self.partial, left) {
            index.take(StoredFile::Partial(hash));
            let now = index.now();
            index.partials.insert(hash, (bytes, now));
            index.used += bytes;
        }
    }
}

impl SpaceReservation {
    /// Raises the reservation to `total` bytes, of which `written` are on the disk. Blocks.
    pub(super) fn raise(&mut self, total: u64, written: u64) -> Result<(), BlobError> {
        let store = &self.store;
        let more = total.saturating_sub(self.bytes);
        let on_disk = total.saturating_sub(written).saturating_add(BLOB_SPARE_BYTES);
        let over_limit = |index: &BlobIndex| index.used.saturating_add(more).saturating_sub(store.limits.bytes_max);
        let has_disk = on_disk <= store.free_bytes()?;
        let mut index = store.index();

        if has_disk && over_limit(&index) == 0 {
            index.used += more;
        } else {
            drop(index);
            let _files = unpoisoned(store.files.write());
            let free = store.free_bytes()?;
            let mut index = store.index();
            let for_limit = over_limit(&index);
            let for_disk = on_disk.saturating_sub(free);

            let Some(evicted) = index.evict(for_limit.max(for_disk)) else {
                let asked = more.max(BLOB_BYTES_MIN);
                let evictable = index.survey();
                store.has_refused.fetch_or(total <= store.limits.bytes_max, Ordering::Relaxed);
                return Err(if for_disk > evictable {
                    BlobError::NoSpace { free: free + evictable, asked }
                } else {
                    BlobError::Full { used: index.used.saturating_sub(evictable), limit: store.limits.bytes_max, asked }
                });
            };

            index.used += more;
            drop(index);
            store.delete(evicted);
        }

        self.bytes += more;
        Ok(())
    }
}

impl BlobStore {
    /// An empty reservation.
    pub(super) fn reservation(self: &Arc<Self>) -> SpaceReservation {
        let mut index = self.index();
        let began = index.now();
        index.arriving.insert(began);
        SpaceReservation { store: Arc::clone(self), bytes: 0, began, partial: None }
    }

    /// Reserves room for a blob that is fetched, and takes over its unfinished file. Blocks.
    pub(super) fn reserve_partial(self: &Arc<Self>, blob: BlobRef) -> Result<SpaceReservation, BlobError> {
        let mut reserved = self.reservation();
        let files = unpoisoned(self.files.read());
        let written = self.index().partials.remove(&blob.hash).map_or(0, |(bytes, _)| bytes);
        drop(files);
        reserved.bytes = written;
        reserved.partial = Some(blob.hash);
        reserved.raise(weight(blob.bytes), written)?;
        Ok(reserved)
    }

    /// Counts the unpacked directory of a blob with `bytes`, until the blob is removed. Blocks.
    pub(in crate::blobs) fn reserve_unpacked(self: &Arc<Self>, hash: BlobHash, bytes: u64) -> Result<(), BlobError> {
        let missing = || BlobError::Missing { hash, asked: 0, why: String::new() };
        let _pin = self.pin([hash]);
        let counted = self.index().blobs.get(&hash).ok_or_else(missing)?.unpacked;
        if counted.is_some_and(|counted| counted >= bytes) {
            return Ok(());
        }

        let mut reserved = self.reservation();
        reserved.raise(bytes - counted.unwrap_or(0), 0)?;
        let mut index = self.index();
        let entry = index.touch(&hash).ok_or_else(missing)?;
        let before = entry.unpacked.unwrap_or(0);
        // A task uses it, so it waits for none: no record claims a download.
        entry.unpacked = Some(before.max(bytes));
        entry.fresh = None;
        index.used += bytes.saturating_sub(before);
        drop(index);
        self.save();
        Ok(())
    }

    pub(in crate::blobs) fn release_unpacked(&self, hash: &BlobHash, bytes: u64) {
        let mut index = self.index();
        if let Some(counted) = index.touch(hash).and_then(|entry| entry.unpacked.as_mut()) {
            let released = bytes.min(*counted);
            *counted -= released;
            index.used -= released;
        }
    }

    /// Removes blobs so that the disk has `bytes` free; none if that is not enough. Returns whether it has. Blocks.
    pub(in crate::blobs) fn make_disk_room(&self, bytes: u64) -> bool {
        let short = || bytes.saturating_sub(self.free_bytes().unwrap_or(u64::MAX));
        short() == 0 || self.remove_files(|index| index.evict(short()).unwrap_or_default()).blobs > 0
    }

    /// Removes all that gives way. Blocks.
    pub(in crate::blobs) fn prune(&self) -> FreedSpace {
        self.remove_files(BlobIndex::prune)
    }

    /// Removes the blobs of an ended task that nothing else needs. Blocks.
    pub(in crate::blobs) fn discard(&self, task: TaskId) -> FreedSpace {
        self.remove_files(|index| index.discard(task))
    }

    /// Removes those of these blobs that are only cached. Blocks.
    pub(in crate::blobs) fn drop_cached(&self, hashes: Vec<BlobHash>) -> FreedSpace {
        self.remove_files(|index| index.drop_cached(hashes))
    }

    /// Removes a damaged blob. The members of a list wait for its return. Blocks.
    pub(super) fn remove(&self, hash: &BlobHash) {
        self.remove_files(|index| {
            let is_needed = !index.claimed_as(hash).gives_way();
            let Some((entry, members)) = index.remove(hash) else { return Vec::new() };
            if is_needed {
                for member in members.iter() {
                    index.expect_task(member, None, RECENT);
                }
            }
            vec![(StoredFile::of(*hash, &entry), entry.weight())]
        });
    }

    /// Removes a released blob before the system writes it out, or syncs it if something else needs it. Blocks.
    pub(in crate::blobs) fn drop_unsynced(&self, hash: &BlobHash) {
        self.remove_files(|index| if self.is_unsynced(hash) { index.drop_spare(*hash) } else { Vec::new() });
        // After a failure it stays marked.
        drop(self.make_durable(hash));
    }

    /// Removes the blobs whose time is over, and others if the disk is nearly full. Blocks. Returns their number.
    pub(in crate::blobs) fn collect(&self) -> usize {
        let expired = self.remove_files(BlobIndex::expire).blobs;
        let evicted = self.evict_towards(LOW_DISK_BYTES);
        drop(self.sync_results());
        self.remove_stale_drafts();
        self.save();
        expired + evicted.blobs
    }

    /// Evicts blobs until the disk has `bytes` free, or no evictable blob is left. Blocks.
    pub(in crate::blobs) fn evict_towards(&self, bytes: u64) -> FreedSpace {
        let short = bytes.saturating_sub(self.free_bytes().unwrap_or(u64::MAX));
        self.remove_files(|index| {
            let evictable = index.survey();
            let evicted = index.evict(short.min(evictable)).unwrap_or_default();
            let freed = evicted.iter().map(|(_, bytes)| bytes).sum();
            self.evictable.store(evictable.saturating_sub(freed), Ordering::Relaxed);
            // An idle node needs no queue in its memory.
            index.queue = VecDeque::new();
            evicted
        })
    }

    fn remove_files(&self, choose: impl FnOnce(&mut BlobIndex) -> EvictedFiles) -> FreedSpace {
        let _files = unpoisoned(self.files.write());
        let evicted = choose(&mut self.index());
        self.delete(evicted)
    }

    /// Every file leaves through this function. The caller holds the lock on the files.
    fn delete(&self, evicted: EvictedFiles) -> FreedSpace {
        let freed = FreedSpace { blobs: evicted.len(), bytes: evicted.iter().map(|(_, bytes)| bytes).sum() };
        for (file, _) in evicted {
            let (path, unpacked) = match file {
                StoredFile::List(hash) | StoredFile::Blob(hash) => {
                    (self.path(&hash), self.unpacked_root.get().map(|root| root.join(hash.to_string())))
                }
                StoredFile::Partial(hash) => (self.partial_path(&hash), None),
            };

            for path in [&path, &path.with_extension(LIST_ENDING)] {
                warn_unless_gone(path, fs::remove_file(path));
            }

            unpacked.iter().for_each(|dir| remove_directory(dir));
            if let StoredFile::List(hash) | StoredFile::Blob(hash) = file {
                self.unmark(&hash);
            }
        }
        freed
    }

    /// The free space of the disk.
    pub(in crate::blobs) fn free_bytes(&self) -> io::Result<u64> {
        #[cfg(test)]
        if let Some(disk) = self.disk_bytes.get() {
            return Ok(disk.saturating_sub(super::tests::bytes_below(&self.dir)));
        }
        free_bytes(&self.dir)
    }
}

#[cfg(unix)]
fn free_bytes(dir: &Path) -> io::Result<u64> {
    let stat = rustix::fs::statvfs(dir)?;
    Ok(stat.f_bavail.saturating_mul(stat.f_frsize))
}

#[cfg(not(unix))]
fn free_bytes(dir: &Path) -> io::Result<u64> {
    let space = rc_node_base::disks::disk_space::file_system_space(dir);
    space.map(|(_, available)| available).ok_or_else(|| io::Error::other("the disk's free space is unknown"))
}

fn warn_unless_gone(path: &Path, removed: io::Result<()>) {
    if let Some(error) = removed.err().filter(|error| error.kind() != io::ErrorKind::NotFound) {
        tracing::warn!(path = %path.display(), %error, "cannot remove a blob's file now; trying again after a restart");
    }
}

/// Removes a directory, also if it or directories in it are read-only. Follows no links.
fn remove_directory(dir: &Path) {
    #[cfg(unix)]
    {
        let mut locked: Vec<_> =
            dir.symlink_metadata().iter().filter(|it| it.is_dir()).map(|_| dir.to_owned()).collect();
        while let Some(dir) = locked.pop() {
            // If this fails, so does the removal, which reports it.
            let _ = set_mode(&dir, 0o700);
            let entries = fs::read_dir(dir).into_iter().flatten().flatten();
            locked.extend(entries.filter(|it| it.file_type().is_ok_and(|kind| kind.is_dir())).map(|it| it.path()));
        }
    }
    warn_unless_gone(dir, fs::remove_dir_all(dir));
}
