//! Blobs that are not synced, because their client has the original and waits for the one task that reads them. Most
//! are removed before the system writes them out. A marker on the disk makes the next start check such a blob, and any
//! second user syncs it.

use super::{BlobError, BlobStore, LIST_ENDING, sync_dir};
use crate::blobs::service::locked;
use crate::blobs::tree::GROUP_BYTES;
use rc_node_base::durable;
use rc_scheduler::{BlobHash, BlobRef};
use std::fs::{self, File};
use std::io;
use std::path::PathBuf;
use std::sync::Arc;

const MARKERS_DIR: &str = "unsynced";
/// Limits the time that a start spends on checking.
const UNSYNCED_BYTES_MAX: u64 = 1 << 30;

/// A blob that is not synced.
#[derive(Debug, Default)]
pub(super) struct UnsyncedBlob {
    pub(super) bytes: u64,
    /// The time of its upload, until it is read or copied.
    pub(super) unread_since: Option<super::index::StoreTime>,
}

impl BlobStore {
    fn marker(&self, hash: &BlobHash) -> PathBuf {
        self.dir.join(MARKERS_DIR).join(hash.to_string())
    }

    /// Notes a blob before it is placed without a sync; `false` if it has to be synced. Blocks.
    pub(super) fn mark_unsynced(&self, blob: BlobRef) -> io::Result<bool> {
        if locked(&self.unsynced).values().map(|it| it.bytes).sum::<u64>() + blob.bytes > UNSYNCED_BYTES_MAX {
            return Ok(false);
        }
        fs::create_dir_all(self.dir.join(MARKERS_DIR))?;
        File::create(self.marker(&blob.hash))?;
        sync_dir(&self.dir.join(MARKERS_DIR))?;
        Ok(true)
    }

    /// Forgets a blob that is synced or gone. A marker that stays only costs a check.
    pub(super) fn unmark(&self, hash: &BlobHash) {
        if locked(&self.unsynced).remove(hash).is_some() {
            drop([self.marker(hash), self.spare_path(hash)].map(fs::remove_file));
        }
    }

    pub(in crate::blobs) fn is_unsynced(&self, hash: &BlobHash) -> bool {
        locked(&self.unsynced).contains_key(hash)
    }

    /// Syncs a blob unless it is synced. Blocks only then.
    pub(super) fn make_durable(&self, hash: &BlobHash) -> io::Result<()> {
        if self.is_unsynced(hash) {
            durable::sync_names([self.path(hash).with_extension(LIST_ENDING), self.path(hash)])?;
            self.unmark(hash);
        }
        Ok(())
    }

    /// Removes the marked blobs that a power cut has damaged, and syncs the others.
    pub(super) fn check_unsynced(self: &Arc<Self>) -> io::Result<()> {
        for marker in fs::read_dir(self.dir.join(MARKERS_DIR)).into_iter().flatten().flatten() {
            let Ok(hash) = marker.file_name().to_string_lossy().parse() else { continue };
            locked(&self.unsynced).insert(hash, UnsyncedBlob::default());
            let checked: Result<(), BlobError> = self.read(&hash).and_then(|mut open| {
                let groups = open.blob().bytes.div_ceil(GROUP_BYTES as u64).max(1);
                (0..groups).try_for_each(|group| open.group(group).map(drop))
            });
            if checked.is_err() {
                self.remove(&hash);
            }
            self.make_durable(&hash)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::StoreLimits;
    use super::*;

    fn put(store: &Arc<BlobStore>, byte: u8, is_transient: bool) -> BlobHash {
        let mut writer = store.create(None).unwrap();
        writer.is_transient = is_transient;
        writer.write(&vec![byte; 3 * GROUP_BYTES]).unwrap();
        writer.finish().unwrap().hash
    }

    #[test]
    fn a_start_keeps_only_the_blobs_that_have_reached_the_disk() {
        let dir = tempfile::tempdir().unwrap();
        let open = || BlobStore::open(dir.path(), StoreLimits::default(), Vec::new()).unwrap();
        let store = open();
        let hashes = [1, 2, 3, 4].map(|byte| put(&store, byte, true));
        fs::write(store.path(&hashes[1]), "").unwrap();
        fs::write(store.path(&hashes[2]), vec![0; 3 * GROUP_BYTES]).unwrap();
        fs::write(store.path(&hashes[3]).with_extension(LIST_ENDING), "").unwrap();
        drop(store);

        let store = open();
        assert_eq!(hashes.map(|hash| store.has(&hash)), [true, false, false, false]);
        assert_eq!(fs::read_dir(dir.path().join(MARKERS_DIR)).unwrap().count(), 0);
    }

    #[test]
    fn a_blob_goes_with_its_release_unless_it_has_a_second_user() {
        let dir = tempfile::tempdir().unwrap();
        let store = BlobStore::open(dir.path(), StoreLimits::default(), Vec::new()).unwrap();
        let hashes = [1, 2, 3, 4].map(|byte| put(&store, byte, true));
        put(&store, 2, true);
        put(&store, 3, false);
        store.expect_task(&hashes[3]);
        assert_eq!(hashes.map(|hash| store.is_unsynced(&hash)), [true, false, false, false]);

        for hash in &hashes {
            store.release(hash);
            store.drop_unsynced(hash);
        }
        assert_eq!(hashes.map(|hash| store.has(&hash)), [false, true, true, true]);
    }
}
