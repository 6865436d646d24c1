//! Holds the new blobs of a snapshot in one temporary file while its command stands still. The store syncs each blob,
//! which can wait until the command runs again.

use crate::claims::SnapshotClaims;
use crate::state_dir::SnapshotError;
use futures_util::future::join_all;
use rc_node_base::disks::disk_space::BLOB_SPARE_BYTES;
use rc_node_base::locks::locked;
use rc_node_store::blobs::{BlobError, BlobRepository, PinGuard};
use rc_node_tree::{BlobSink, TreeFailure, UploadSource};
use rc_scheduler::{BlobHash, BlobRef};
use std::collections::HashSet;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::sync::{Arc, Mutex};
use tokio::io::AsyncReadExt;
use tokio::task::spawn_blocking;

/// Longer blobs go to the store at once, and so does all that the spool has no room for.
const BLOB_BYTES_MAX: u64 = 8 << 20;
const SPOOL_BYTES_MAX: u64 = 256 << 20;
/// Blobs that are stored at once, so that they share the syncs of the file system.
const BLOBS_AT_ONCE: usize = 8;

#[derive(Default)]
struct SpoolState {
    file: Option<Arc<File>>,
    bytes: u64,
    /// The blobs in the file, each with its offset.
    waiting: Vec<(BlobRef, u64)>,
    /// All new blobs, in the file or in the store.
    added: HashSet<BlobHash>,
    pins: Vec<PinGuard>,
}

/// Takes the blobs of one snapshot, and protects them until a claim does. Dropping it lets the others give way.
pub(crate) struct BlobSpool {
    blobs: BlobRepository,
    claims: SnapshotClaims,
    bytes_max: u64,
    state: Mutex<SpoolState>,
}

/// A directory that has been read, and may change again.
pub struct SpooledSnapshot {
    pub(crate) spool: BlobSpool,
    /// The blob of the directory.
    pub root: BlobRef,
    /// The length of all its files.
    pub bytes: u64,
    /// It has no entries.
    pub is_empty: bool,
}

impl BlobSpool {
    pub(crate) fn new(blobs: &BlobRepository, claims: SnapshotClaims) -> Self {
        // Each byte is on the disk twice for a moment.
        let room = blobs.disk_free_bytes().unwrap_or(0).saturating_sub(BLOB_SPARE_BYTES) / 2;
        Self { blobs: blobs.clone(), claims, bytes_max: room.min(SPOOL_BYTES_MAX), state: Mutex::default() }
    }

    /// The file, with the offset for so many further bytes; `None` if it has no room.
    fn reserve(&self, bytes: u64) -> Option<(Arc<File>, u64)> {
        let mut state = locked(&self.state);
        if bytes > BLOB_BYTES_MAX || state.bytes + bytes > self.bytes_max {
            return None;
        }
        if state.file.is_none() {
            state.file = Some(Arc::new(tempfile::tempfile_in(self.blobs.spool_dir()).ok()?));
        }
        state.bytes += bytes;
        Some((state.file.clone()?, state.bytes - bytes))
    }

    fn note_added(&self, blob: BlobRef, offset: Option<u64>) -> BlobRef {
        let mut state = locked(&self.state);
        state.pins.push(self.blobs.pin([blob.hash]));
        if state.added.insert(blob.hash) {
            state.waiting.extend(offset.map(|offset| (blob, offset)));
        }
        blob
    }
}

impl Drop for BlobSpool {
    fn drop(&mut self) {
        let SpoolState { added, pins, .. } = std::mem::take(&mut *locked(&self.state));
        drop(pins);
        self.claims.end_waiting(&self.blobs, added.into_iter().collect());
    }
}

impl BlobSink for BlobSpool {
    type Error = BlobError;

    /// Does not count as a use of the others, which the store would write down.
    async fn missing(&self, hashes: &[BlobHash]) -> Result<Vec<BlobHash>, BlobError> {
        let mut state = locked(&self.state);
        state.pins.push(self.blobs.pin(hashes.iter().copied()).without_use());
        Ok(hashes.iter().copied().filter(|hash| !state.added.contains(hash) && !self.blobs.is_whole(hash)).collect())
    }

    async fn put(&self, mut source: UploadSource, bytes: u64) -> Result<io::Result<BlobRef>, BlobError> {
        let Some((file, offset)) = self.reserve(bytes) else {
            return Ok(Ok(self.note_added(self.blobs.put(source, Some(bytes), u64::MAX).await?, None)));
        };
        let mut content = vec![0; bytes as usize];
        if let Err(error) = source.read_exact(&mut content).await {
            return Ok(Err(error));
        }

        let write = move || file.write_all_at(&content, offset).map(|()| BlobHash(*blake3::hash(&content).as_bytes()));
        let hash = spawn_blocking(write).await.map_err(io::Error::other).flatten()?;
        Ok(Ok(self.note_added(BlobRef { hash, bytes }, Some(offset))))
    }
}

impl SpooledSnapshot {
    /// Moves the new blobs into the store. May be called again after an error.
    ///
    /// # Errors
    /// The store has no room, or fails.
    pub async fn store(&self) -> Result<(), SnapshotError> {
        let (file, mut waiting) = {
            let state = locked(&self.spool.state);
            (state.file.clone(), state.waiting.clone())
        };
        let Some(file) = file else { return Ok(()) };
        let blobs = &self.spool.blobs;
        waiting.retain(|(blob, _)| !blobs.is_whole(&blob.hash));

        // All of a group end before an error is returned. A blob that arrived after the spool's end would not give way
        // to the next snapshot.
        for group in waiting.chunks(BLOBS_AT_ONCE) {
            let parts = group.iter().map(|(blob, offset)| store_part(blobs, Arc::clone(&file), *offset, blob.bytes));
            join_all(parts).await.into_iter().collect::<Result<(), _>>().map_err(TreeFailure::Blobs)?;
        }
        Ok(())
    }
}

async fn store_part(blobs: &BlobRepository, file: Arc<File>, offset: u64, bytes: u64) -> Result<(), BlobError> {
    let read = move || {
        let mut content = vec![0; bytes as usize];
        file.read_exact_at(&mut content, offset).map(|()| content)
    };
    let content = spawn_blocking(read).await.map_err(io::Error::other).flatten()?;
    blobs.put(&content[..], Some(bytes), u64::MAX).await.map(drop)
}
