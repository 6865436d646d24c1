//! Reads a blob from this disk group by group and checks each group, so that disk damage is detected before the data is
//! used.

use super::{BlobError, BlobStore, LIST_ENDING};
use crate::blobs::tree::{self, GROUP_BYTES, HashTree};
#[cfg(unix)]
use rc_node_base::file_system::set_mode;
use rc_scheduler::BlobRef;
use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom};
use std::path::Path;
use std::sync::Arc;

/// An open blob. It stays readable even if the blob is removed meanwhile.
#[derive(Debug)]
pub(in crate::blobs) struct OpenBlob {
    store: Arc<BlobStore>,
    file: File,
    tree: HashTree,
    at: u64,
}

impl OpenBlob {
    pub(super) fn open(store: &Arc<BlobStore>, blob: BlobRef) -> Result<Self, BlobError> {
        let path = store.path(&blob.hash);
        let file = open_readable(&path)?;
        let list = match fs::read(path.with_extension(LIST_ENDING)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
            list => list?,
        };
        match HashTree::read(blob, &list) {
            Some(tree) => Ok(Self::of(store, file, tree)),
            None => Err(damaged(store, blob)),
        }
    }

    pub(super) fn of(store: &Arc<BlobStore>, file: File, tree: HashTree) -> Self {
        Self { store: Arc::clone(store), file, tree, at: 0 }
    }

    /// The blob.
    pub(in crate::blobs) const fn blob(&self) -> BlobRef {
        self.tree.blob()
    }

    /// The list against which others check the groups.
    pub(in crate::blobs) fn list(&self) -> Vec<u8> {
        self.tree.to_bytes()
    }

    /// Reads a group. Blocks.
    pub(in crate::blobs) fn group(&mut self, group: u64) -> Result<Vec<u8>, BlobError> {
        let blob = self.blob();
        let mut data = vec![0; tree::group_bytes(blob.bytes, group)];
        if self.at != group {
            self.file.seek(SeekFrom::Start(group * GROUP_BYTES as u64))?;
        }
        self.at = group + 1;
        match self.file.read_exact(&mut data) {
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Err(damaged(&self.store, blob)),
            read => read?,
        }
        if self.tree.fits(group, &data) { Ok(data) } else { Err(damaged(&self.store, blob)) }
    }
}

/// Opens a blob's file, and first makes it readable if it is not: a command may have changed the mode of a link to it.
fn open_readable(path: &Path) -> io::Result<File> {
    let opened = File::open(path);
    #[cfg(unix)]
    if opened.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::PermissionDenied) {
        set_mode(path, 0o400)?;
        return File::open(path);
    }
    opened
}

/// Removes the damaged blob; it is fetched again if a record names it.
fn damaged(store: &BlobStore, blob: BlobRef) -> BlobError {
    tracing::error!(blob = %blob.hash, bytes = blob.bytes, "removed a blob that was damaged on this disk");
    store.remove(&blob.hash);
    BlobError::Damaged(blob.hash)
}
