//! Blobs that are not synced, because a power cut also ends the one client that needs them. A marker on the disk makes
//! the next start check such a blob, and any second user syncs it.

use super::{BlobError, BlobStore, LIST_ENDING};
use crate::blobs::tree::GROUP_BYTES;
use rc_node_base::durable;
use rc_node_base::locks::locked;
use rc_scheduler::{BlobHash, BlobRef};
use std::fs::{self, File};
use std::io;
use std::path::PathBuf;
use std::sync::Arc;

const MARKERS_DIR: &str = "unsynced";
/// For each use. Limits the time that a start spends on checking.
const UNSYNCED_BYTES_MAX: u64 = 1 << 30;

/// The reason why a blob is not synced.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::blobs) enum TransientUse {
    /// The client has the original. The blob goes with its release, mostly before the system writes it out.
    #[default]
    Input,
    /// The client syncs a copy of its own. The next collection syncs the blob.
    Result,
}

/// A blob that is not synced.
#[derive(Debug, Default)]
pub(super) struct UnsyncedBlob {
    pub(super) bytes: u64,
    pub(super) used_as: TransientUse,
    /// The time of its upload, until it is read or copied.
    pub(super) unread_since: Option<super::index::StoreTime>,
}

impl BlobStore {
    fn marker(&self, hash: &BlobHash) -> PathBuf {
        self.dir.join(MARKERS_DIR).join(hash.to_string())
    }

    /// Notes a blob before it is placed without a sync; `false` if it has to be synced. Blocks.
    pub(super) fn mark_unsynced(&self, blob: BlobRef, used_as: TransientUse) -> io::Result<bool> {
        let bytes: u64 = locked(&self.unsynced).values().filter(|it| it.used_as == used_as).map(|it| it.bytes).sum();
        if bytes + blob.bytes > UNSYNCED_BYTES_MAX {
            return Ok(false);
        }
        fs::create_dir_all(self.dir.join(MARKERS_DIR))?;
        File::create(self.marker(&blob.hash))?;
        durable::sync_dir(&self.dir.join(MARKERS_DIR))?;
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

    pub(in crate::blobs) fn is_unsynced_input(&self, hash: &BlobHash) -> bool {
        locked(&self.unsynced).get(hash).is_some_and(|it| it.used_as == TransientUse::Input)
    }

    /// Syncs all results. Blocks.
    pub(super) fn sync_results(&self) {
        let all: Vec<_> = locked(&self.unsynced).keys().copied().collect();
        for hash in all.iter().filter(|hash| !self.is_unsynced_input(hash)) {
            // After a failure it stays marked.
            drop(self.make_durable(hash));
        }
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
        writer.transient = is_transient.then_some(TransientUse::Input);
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
    fn a_linked_result_outlasts_its_file_and_is_synced_later() {
        let dir = tempfile::tempdir().unwrap();
        let store = BlobStore::open(&dir.path().join("store"), StoreLimits::default(), Vec::new()).unwrap();
        let (file, input) = (dir.path().join("result"), put(&store, 1, true));
        for bytes in [0, 1, GROUP_BYTES, 2 * GROUP_BYTES + 1] {
            fs::write(&file, vec![7; bytes]).unwrap();
            assert!(store.create(None).unwrap().link(&file, |_| false).unwrap().is_none());
            let mut writer = store.create(None).unwrap().link(&file, |_| true).unwrap().unwrap();
            writer.transient = Some(TransientUse::Result);
            let hash = writer.finish().unwrap().hash;
            fs::remove_file(&file).unwrap();

            assert_eq!(hash.0, *blake3::hash(&vec![7; bytes]).as_bytes());
            assert_eq!(fs::read(store.path(&hash)).unwrap(), vec![7; bytes]);
            assert!(store.is_unsynced(&hash) && !store.is_unsynced_input(&hash));
            store.collect();
            assert!(!store.is_unsynced(&hash) && store.is_unsynced(&input));
        }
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
