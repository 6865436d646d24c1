//! Takes the copies of inputs that a client on this device has made in the store's own directory. Their bytes then pass
//! through no socket, and a file system that can share blocks copies nothing.

use super::{BlobError, BlobStore, TransientUse};
use rc_node_base::blobs::DRAFTS_DIR;
use rc_scheduler::BlobRef;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// A draft that has not changed for this long is from a client that was killed.
const STALE_AFTER: Duration = Duration::from_mins(10);

impl BlobStore {
    /// Makes a draft a transient input, which is a copy of the file at `original`. The draft is gone afterwards. Blocks.
    pub(in crate::blobs) fn adopt_draft(self: &Arc<Self>, name: &str, original: PathBuf) -> Result<BlobRef, BlobError> {
        let unknown = || io::Error::new(io::ErrorKind::NotFound, "there is no such draft");
        if name.is_empty() || !name.bytes().all(|byte| byte.is_ascii_alphanumeric()) {
            return Err(unknown().into());
        }

        let draft = self.dir.join(DRAFTS_DIR).join(name);
        let is_file = |link: &Path| link.symlink_metadata().is_ok_and(|metadata| metadata.is_file());
        let linked = self.create(None).and_then(|writer| writer.link(&draft, is_file));
        // Programs such as gzip refuse a file that has another name.
        drop(fs::remove_file(draft));

        let mut writer = linked?.ok_or_else(unknown)?;
        writer.transient = Some(TransientUse::Input);
        let blob = writer.finish()?;
        self.allow_loan(&blob.hash, original);
        Ok(blob)
    }

    /// Blocks.
    pub(super) fn remove_stale_drafts(&self) {
        for draft in fs::read_dir(self.dir.join(DRAFTS_DIR)).into_iter().flatten().flatten() {
            let changed = draft.metadata().and_then(|metadata| metadata.modified());
            if changed.is_ok_and(|date| !date.elapsed().is_ok_and(|age| age < STALE_AFTER)) {
                drop(fs::remove_file(draft.path()));
            }
        }
    }
}
