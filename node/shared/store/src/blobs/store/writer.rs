//! Writes a blob whose hash is only known at the end. An unfinished blob leaves nothing behind.

use super::{BlobError, BlobOrigin, BlobStore, RECENT, SpaceReservation, TransientUse, weight};
use crate::blobs::tree::{GROUP_BYTES, HashTreeBuilder};
use rc_scheduler::BlobRef;
use std::fs::{self, File};
use std::io::{Read, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::SystemTime;

/// A blob that is being written.
#[derive(Debug)]
pub(in crate::blobs) struct BlobWriter {
    store: Arc<BlobStore>,
    file: File,
    path: PathBuf,
    builder: HashTreeBuilder,
    group: Vec<u8>,
    reserved: SpaceReservation,
    room: u64,
    placed: bool,
    /// Why it need not survive a power cut.
    pub(in crate::blobs) transient: Option<TransientUse>,
}

impl BlobWriter {
    pub(super) fn new(store: &Arc<BlobStore>, bytes: Option<u64>) -> Result<Self, BlobError> {
        static NUMBER: AtomicU64 = AtomicU64::new(0);
        let room = bytes.unwrap_or(0);
        let mut reserved = store.reservation();
        reserved.raise(weight(room), 0)?;

        let path = store.dir.join("new").join(NUMBER.fetch_add(1, Ordering::Relaxed).to_string());
        let file = File::create(&path)?;
        Ok(Self {
            store: Arc::clone(store),
            file,
            path,
            builder: HashTreeBuilder::default(),
            group: Vec::new(),
            reserved,
            room,
            placed: false,
            transient: None,
        })
    }

    /// Takes a file that nobody changes any more as the content, by a hard link. `None` if that is not possible, or if
    /// `is_meant` rejects what the link leads to. Blocks.
    pub(in crate::blobs) fn link(
        mut self,
        source: &Path,
        is_meant: impl FnOnce(&Path) -> bool,
    ) -> Result<Option<Self>, BlobError> {
        let mode = self.file.metadata()?.permissions();
        fs::remove_file(&self.path)?;
        if fs::hard_link(source, &self.path).is_err() || !is_meant(&self.path) {
            return Ok(None);
        }

        fs::set_permissions(&self.path, mode)?;
        self.file = File::options().read(true).write(true).open(&self.path)?;
        // A start takes the date for the blob's last use.
        self.file.set_modified(SystemTime::now())?;
        let bytes = self.file.metadata()?.len();
        self.reserved.raise(weight(bytes), bytes)?;

        self.group.reserve_exact(GROUP_BYTES);
        while (&self.file).take(GROUP_BYTES as u64).read_to_end(&mut self.group)? > 0 {
            self.builder.push(&self.group);
            self.group.clear();
        }
        Ok(Some(self))
    }

    /// Adds bytes. Blocks.
    pub(in crate::blobs) fn write(&mut self, mut data: &[u8]) -> Result<(), BlobError> {
        while self.group.is_empty()
            && let Some((group, rest)) = data.split_at_checked(GROUP_BYTES)
        {
            self.write_group(group)?;
            data = rest;
        }
        while !data.is_empty() {
            let take = data.len().min(GROUP_BYTES - self.group.len());
            self.group.extend_from_slice(&data[..take]);
            data = &data[take..];
            if self.group.len() == GROUP_BYTES {
                self.flush_group()?;
            }
        }
        Ok(())
    }

    /// Number of bytes so far.
    pub(in crate::blobs) fn bytes(&self) -> u64 {
        self.builder.bytes() + self.group.len() as u64
    }

    fn flush_group(&mut self) -> Result<(), BlobError> {
        let mut group = std::mem::take(&mut self.group);
        self.write_group(&group)?;
        group.clear();
        self.group = group;
        Ok(())
    }

    fn write_group(&mut self, group: &[u8]) -> Result<(), BlobError> {
        let bytes = self.builder.bytes() + group.len() as u64;
        if bytes > self.room {
            self.room = bytes;
            self.reserved.raise(weight(bytes), self.builder.bytes())?;
        }
        self.file.write_all(group)?;
        self.builder.push(group);
        Ok(())
    }

    /// Syncs the file and moves it into place. Blocks.
    pub(in crate::blobs) fn finish(mut self) -> Result<BlobRef, BlobError> {
        if !self.group.is_empty() || self.builder.bytes() == 0 {
            self.flush_group()?;
        }

        let tree = std::mem::take(&mut self.builder).finish();
        let blob = tree.blob();
        // First, so that the release by another client no longer removes it.
        self.store.make_durable(&blob.hash)?;

        let is_here = self.store.index().expect_task(&blob.hash, Some(self.reserved.began), RECENT).is_some();
        if is_here {
            self.store.make_durable(&blob.hash)?;
        } else {
            let origin = if let Some(used_as) = self.transient
                && self.store.mark_unsynced(blob, used_as)?
            {
                BlobOrigin::Unsynced(used_as)
            } else {
                self.file.sync_all()?;
                BlobOrigin::Original
            };
            self.store.place(&tree, &self.path, &mut self.reserved, origin)?;
            self.placed = true;
        }

        // An older line of the journal may say that the blob was released.
        self.store.save();
        Ok(blob)
    }
}

impl Drop for BlobWriter {
    fn drop(&mut self) {
        if !self.placed {
            // A file that cannot be removed now is removed at the next start.
            let _ = fs::remove_file(&self.path);
        }
    }
}
