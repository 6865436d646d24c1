//! A blob being fetched: groups are written in order, each checked first. After a restart the fetch continues from the
//! groups on disk, which are checked again against the list.

use super::opened::OpenBlob;
use super::{BlobError, BlobOrigin, BlobStore, LIST_ENDING, SpaceReservation, TransientUse};
use crate::blobs::tree::{self, GROUP_BYTES, HashTree};
use rc_scheduler::BlobRef;
use std::fs::{self, File, OpenOptions};
use std::io::{Read, Seek, SeekFrom, Write};
use std::path::PathBuf;
use std::sync::Arc;

/// A blob being fetched.
#[derive(Debug)]
pub(in crate::blobs) struct PartialBlob {
    store: Arc<BlobStore>,
    blob: BlobRef,
    path: PathBuf,
    file: File,
    /// The list, once a peer has sent the right one or an earlier run stored it.
    tree: Option<HashTree>,
    /// Groups that are on disk and checked.
    done: u64,
    reserved: SpaceReservation,
}

impl PartialBlob {
    /// Fails before anything is written if there is no space.
    pub(super) fn open(store: &Arc<BlobStore>, blob: BlobRef) -> Result<Self, BlobError> {
        let reserved = store.reserve_partial(blob)?;
        let path = store.partial_path(&blob.hash);
        let file = OpenOptions::new().read(true).write(true).create(true).truncate(false).open(&path)?;
        let list = fs::read(path.with_extension(LIST_ENDING)).unwrap_or_default();
        let mut partial =
            Self { store: Arc::clone(store), blob, path, file, tree: HashTree::read(blob, &list), done: 0, reserved };
        partial.find_done()?;
        Ok(partial)
    }

    /// Finds the groups that an earlier run completed.
    fn find_done(&mut self) -> Result<(), BlobError> {
        let Some(tree) = &self.tree else { return Ok(()) };
        let mut group = vec![0; GROUP_BYTES];
        while self.done < tree.groups() {
            let part = &mut group[..tree::group_bytes(self.blob.bytes, self.done)];
            if self.file.read_exact(part).is_err() || !tree.fits(self.done, part) {
                break;
            }
            self.done += 1;
        }
        self.file.seek(SeekFrom::Start(self.done * GROUP_BYTES as u64))?;
        Ok(())
    }

    /// The blob.
    pub(in crate::blobs) const fn blob(&self) -> BlobRef {
        self.blob
    }

    /// Returns whether the list is known.
    pub(in crate::blobs) const fn has_tree(&self) -> bool {
        self.tree.is_some()
    }

    /// Accepts a list from a peer; `false` if it does not belong to this blob.
    pub(in crate::blobs) fn learn(&mut self, list: &[u8]) -> Result<bool, BlobError> {
        let Some(tree) = HashTree::read(self.blob, list) else { return Ok(false) };
        if !list.is_empty() {
            fs::write(self.path.with_extension(LIST_ENDING), list)?;
        }
        self.tree = Some(tree);
        self.find_done()?;
        Ok(true)
    }

    /// Opens the file for reading the groups that are written, also after it has moved into place. Blocks.
    pub(in crate::blobs) fn reader(&self) -> Result<OpenBlob, BlobError> {
        let tree = self.tree.clone().ok_or(BlobError::Damaged(self.blob.hash))?;
        Ok(OpenBlob::of(&self.store, File::open(&self.path)?, tree))
    }

    /// The first missing group.
    pub(in crate::blobs) const fn next(&self) -> u64 {
        self.done
    }

    /// Writes the next group. Returns `false` and writes nothing if the bytes do not match it. Blocks.
    pub(in crate::blobs) fn write(&mut self, data: &[u8]) -> Result<bool, BlobError> {
        if !self.tree.as_ref().is_some_and(|tree| tree.fits(self.done, data)) {
            return Ok(false);
        }
        self.file.write_all(data)?;
        self.done += 1;
        Ok(true)
    }

    /// Moves the file into place, and syncs it unless it is only cached. Blocks.
    pub(in crate::blobs) fn finish(mut self) -> Result<(), BlobError> {
        let Some(tree) = self.tree.take() else { return Ok(()) };
        self.file.set_len(self.blob.bytes)?;
        let is_cached = self.store.is_only_cached(&self.blob.hash);
        let origin = if is_cached && self.store.mark_unsynced(self.blob, TransientUse::Copy)? {
            BlobOrigin::UnsyncedCopy
        } else {
            self.file.sync_all()?;
            BlobOrigin::Copy
        };
        self.store.place(&tree, &self.path, &mut self.reserved, origin)?;
        // The list is no longer needed; if this fails, a later cleanup removes it.
        let _ = fs::remove_file(self.path.with_extension(LIST_ENDING));
        Ok(())
    }
}
