//! Blobs that are not synced, because no promise rests on them: a power cut also ends the client that needs them, or costs
//! it a second run. A marker makes the next start check such a blob, and any further user syncs it.
//!
//! The marker needs no sync either. It is made first and in the blob's own directory, whose changes reach the disk in order.

use super::lending::BlobLoan;
use super::{BlobError, BlobStore, LIST_ENDING};
use crate::blobs::refs::ClaimKind;
use crate::blobs::tree::GROUP_BYTES;
use rc_node_base::durable;
use rc_node_base::locks::locked;
use rc_scheduler::{BlobHash, BlobRef};
use std::fs::{self, File};
use std::io;
use std::path::PathBuf;
use std::sync::Arc;

pub(super) const MARKER_ENDING: &str = "unsynced";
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
    /// It was fetched for a command or for the reader of a result. The next collection syncs it, too.
    Copy,
}

/// A blob that is not synced.
#[derive(Debug, Default)]
pub(super) struct UnsyncedBlob {
    pub(super) bytes: u64,
    pub(super) used_as: TransientUse,
    /// Nobody has been given the path of its file.
    pub(super) is_fresh: bool,
    /// `Some` if a command may have its file.
    pub(super) loan: Option<BlobLoan>,
}

impl ClaimKind {
    /// Whether the task counts on this disk to have the blob.
    const fn is_promise(self) -> bool {
        matches!(self, Self::OpenNamedInput | Self::EndedNamedInput | Self::Result)
    }
}

impl BlobStore {
    pub(super) fn marker(&self, hash: &BlobHash) -> PathBuf {
        self.path(hash).with_extension(MARKER_ENDING)
    }

    /// Whether no task counts on this disk for a blob, or for a directory with it.
    pub(super) fn is_only_cached(&self, hash: &BlobHash) -> bool {
        let index = self.index();
        let hashes = index.lists_of(hash).map(|(list, _)| list).chain([hash]);
        let mut claims = hashes.filter_map(|hash| index.refs.blobs.get(hash)).flat_map(|it| &it.tasks);
        !claims.any(|(kind, _)| kind.is_promise())
    }

    /// Notes a blob before it is placed without a sync; `false` if it has to be synced. Blocks.
    pub(super) fn mark_unsynced(&self, blob: BlobRef, used_as: TransientUse) -> io::Result<bool> {
        let bytes: u64 = locked(&self.unsynced).values().filter(|it| it.used_as == used_as).map(|it| it.bytes).sum();
        if bytes + blob.bytes > UNSYNCED_BYTES_MAX {
            return Ok(false);
        }

        let marker = self.marker(&blob.hash);
        fs::create_dir_all(marker.with_file_name(""))?;
        File::create(marker).map(|_| true)
    }

    /// Forgets a blob that is synced or gone. A marker that stays only costs a check.
    pub(super) fn unmark(&self, hash: &BlobHash) {
        if locked(&self.unsynced).remove(hash).is_some() {
            drop(fs::remove_file(self.marker(hash)));
        }
    }

    /// Whether a file needs no check for this reader: it was hashed a moment ago, comes from memory, and no earlier
    /// reader can have changed it.
    pub(in crate::blobs) fn take_fresh(&self, hash: &BlobHash) -> bool {
        locked(&self.unsynced).get_mut(hash).is_some_and(|blob| std::mem::take(&mut blob.is_fresh))
    }

    pub(super) fn is_unsynced(&self, hash: &BlobHash) -> bool {
        locked(&self.unsynced).contains_key(hash)
    }

    pub(in crate::blobs) fn is_unsynced_input(&self, hash: &BlobHash) -> bool {
        locked(&self.unsynced).get(hash).is_some_and(|it| it.used_as == TransientUse::Input)
    }

    /// Syncs all results and copies as one group. After a failure they stay marked. Blocks.
    pub(super) fn sync_results(&self) -> io::Result<()> {
        let mut all = Vec::from_iter(locked(&self.unsynced).keys().copied());
        all.retain(|hash| !self.is_unsynced_input(hash));
        self.sync_blobs(&all)
    }

    /// Syncs a blob and its members, unless they are synced. Blocks only then.
    pub(super) fn make_durable(&self, hash: &BlobHash) -> io::Result<()> {
        self.make_all_durable(&[*hash])
    }

    /// The same for several blobs, as one group.
    pub(in crate::blobs) fn make_all_durable(&self, hashes: &[BlobHash]) -> io::Result<()> {
        let is_list = |hash| self.index().blobs.get(hash).is_some_and(|entry| entry.list.is_some());
        if hashes.iter().any(is_list) {
            self.sync_results()?;
        }

        let unsynced = Vec::from_iter(hashes.iter().copied().filter(|hash| self.is_unsynced(hash)));
        unsynced.iter().try_for_each(|hash| self.end_loans(hash))?;
        self.sync_blobs(&unsynced)
    }

    fn sync_blobs(&self, hashes: &[BlobHash]) -> io::Result<()> {
        if hashes.is_empty() {
            return Ok(());
        }

        let files = hashes.iter().flat_map(|hash| [self.path(hash).with_extension(LIST_ENDING), self.path(hash)]);
        durable::sync_names(files.filter(|file| file.exists()))?;
        hashes.iter().for_each(|hash| self.unmark(hash));
        Ok(())
    }

    /// Removes the marked blobs that a power cut has damaged, brings back those that were lent, and syncs all.
    pub(super) fn check_unsynced(self: &Arc<Self>, markers: &[PathBuf]) -> io::Result<()> {
        let mut whole = Vec::new();
        for marker in markers {
            let Some(hash) = marker.file_stem().and_then(|name| name.to_str()?.parse().ok()) else { continue };
            if self.check(&hash).is_ok() {
                whole.push(hash);
            } else {
                self.remove(&hash);
                self.store_original_again(&hash, marker);
            }
        }

        self.sync_blobs(&whole)?;
        markers.iter().for_each(|marker| drop(fs::remove_file(marker)));
        Ok(())
    }

    fn check(self: &Arc<Self>, hash: &BlobHash) -> Result<(), BlobError> {
        let mut open = self.read(hash)?;
        let groups = open.blob().bytes.div_ceil(GROUP_BYTES as u64).max(1);
        (0..groups).try_for_each(|group| open.group(group).map(drop))
    }
}

#[cfg(test)]
mod tests {
    use super::super::StoreLimits;
    use super::*;
    use crate::blobs::refs::{TaskBlobs, TaskStage};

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
        // The migration of a data directory puts markers at this path.
        let name = hashes[1].to_string();
        assert!(dir.path().join(format!("objects/{}/{name}.unsynced", &name[..2])).exists());

        fs::write(store.path(&hashes[1]), "").unwrap();
        fs::write(store.path(&hashes[2]), vec![0; 3 * GROUP_BYTES]).unwrap();
        fs::write(store.path(&hashes[3]).with_extension(LIST_ENDING), "").unwrap();
        drop(store);

        let store = open();
        assert_eq!(hashes.map(|hash| store.has(&hash)), [true, false, false, false]);
        assert!(hashes.iter().all(|hash| !store.marker(hash).exists()));
    }

    #[test]
    fn a_linked_result_outlasts_its_file_and_is_synced_later() {
        let dir = tempfile::tempdir().unwrap();
        let store = BlobStore::open(&dir.path().join("store"), StoreLimits::default(), Vec::new()).unwrap();
        let file = dir.path().join("result");
        let input = put(&store, 1, true);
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
    fn a_copy_is_synced_when_somebody_counts_on_it() {
        let dir = tempfile::tempdir().unwrap();
        let store = BlobStore::open(dir.path(), StoreLimits::default(), Vec::new()).unwrap();
        let fetch = |byte: u8, is_read_by_task: bool| {
            let blob = BlobRef { hash: BlobHash(*blake3::hash(&[byte]).as_bytes()), bytes: 1 };
            let me = rc_scheduler::DeviceId([1; 16]);
            let task = rc_scheduler::TaskId([byte; 16]);
            let read = Vec::from_iter(is_read_by_task.then_some(blob.hash));
            let record = rc_scheduler::FactRecord::default();
            store.set_task(task, Some(TaskBlobs::new(me, TaskStage::Open, &record, None, read)));

            let mut partial = store.partial(blob).unwrap();
            assert!(partial.learn(&[]).unwrap() && partial.write(&[byte]).unwrap());
            partial.finish().map(|()| blob.hash).unwrap()
        };

        let hashes = [fetch(1, true), fetch(2, true), fetch(3, false), fetch(4, false)];
        store.make_all_durable(&[hashes[1], hashes[3]]).unwrap();
        assert_eq!(hashes.map(|hash| store.is_unsynced(&hash)), [true, false, true, false]);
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
