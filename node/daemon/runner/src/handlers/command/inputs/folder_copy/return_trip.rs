//! Spares results the way back to this device. The next version of the folder will have them in blobs that depend only on
//! paths and contents, so the device can make those blobs itself.

use std::collections::HashSet;
use std::io;
use std::path::Path;

use rc_node_handler::TaskContext;
use rc_node_model::command::result::ResultFiles;
use rc_node_store::blobs::{BlobError, BlobRepository};
use rc_node_tree::{BlobSink, LocalTree, TreeSelection, UploadSource, WalkOptions};
use rc_scheduler::{BlobHash, BlobRef};

use super::{LentFolder, blocking};
use crate::handlers::command::confinement::home::TaskDirs;

/// Fewer bytes travel faster than the folder is listed. A single result of this length is a blob already.
const BYTES_MIN: u64 = 256 << 10;

struct OwnStore<'a>(&'a BlobRepository);

impl BlobSink for OwnStore<'_> {
    type Error = BlobError;

    async fn missing(&self, hashes: &[BlobHash]) -> Result<Vec<BlobHash>, BlobError> {
        Ok(hashes.iter().copied().filter(|hash| self.0.here(hash).is_none()).collect())
    }

    async fn put(&self, source: UploadSource, bytes: u64) -> Result<io::Result<BlobRef>, BlobError> {
        let blob = self.0.put(source, Some(bytes), u64::MAX).await?;
        // It gives way to all that a task needs.
        _ = self.0.release(&blob.hash);
        Ok(Ok(blob))
    }
}

impl LentFolder {
    /// Stores the blobs that these results will be in. A failure only costs their transfer.
    pub(crate) async fn store_results(
        &self,
        ctx: &TaskContext,
        dirs: &TaskDirs,
        results: &ResultFiles,
        owner: Option<u32>,
    ) -> Option<()> {
        let small = results.single().iter().filter_map(|file| file.bytes).filter(|bytes| *bytes < BYTES_MIN);
        if small.chain(results.archive.iter().map(|archive| archive.bytes)).sum::<u64>() < BYTES_MIN {
            return None;
        }

        let changed: HashSet<&Path> = self.changes(dirs)?.paths.iter().map(AsRef::as_ref).collect();
        let mut options = WalkOptions::default();
        options.selection = TreeSelection::Data.into_folder();
        options.is_confirmed = true;
        options.has_all_caches = true;
        options.owner = owner;
        let top = dirs.work.join(&self.dir);
        let tree = blocking(move || LocalTree::walk(&top, &options).map_err(io::Error::other)).await.ok()?;

        let is_changed = |path: &Path| path.ancestors().any(|above| changed.contains(above));
        tree.store_contents(&OwnStore(ctx.blobs()?.repository()?), &self.copy.listing, is_changed).await.ok()
    }
}
