//! Private copies of a directory of `data`, for sandboxes that can neither mount it nor protect its hard links. A copy
//! moves into a work directory, and on to the next one if the command has left it as it was. So only the first commands
//! pay for one.

use rc_node_base::locks::locked;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use rc_node_model::task::error::TaskError;
use rc_node_store::blobs::BlobRepository;

use super::changes::FileDigest;
use super::placement::{DataMethod, replicate};
use super::view::{DataView, OwnedDirectory, RUNNABLE, make_dir};
use super::{blocking, not_ready};
use crate::handlers::command::system;

/// The copies of one view.
#[derive(Default)]
pub(super) struct ViewCopies {
    idle: Mutex<Vec<StoredCopy>>,
    /// Each copy holds it, whether it is idle or not.
    count: Arc<()>,
}

struct StoredCopy {
    /// Has the copy while no command does. It lies beside the view, so the store removes it with the blob.
    dir: OwnedDirectory,
    digest: FileDigest,
    _counted: Arc<()>,
}

/// A copy that one command may use. Dropping it blocks.
pub(crate) struct LentCopy {
    copy: StoredCopy,
    view: Arc<DataView>,
    /// The place of the copy now.
    path: PathBuf,
}

/// Moves a read-only directory, which has to be writable meanwhile because its `..` changes.
fn move_directory(from: &Path, to: &Path) -> io::Result<()> {
    system::set_mode(from, 0o700)?;
    fs::rename(from, to)?;
    system::set_mode(to, RUNNABLE)
}

impl LentCopy {
    /// Takes an idle copy of a view, or makes one if the store has room.
    pub(super) async fn of(view: &Arc<DataView>, store: &BlobRepository) -> Result<Self, TaskError> {
        let lent = |copy: StoredCopy| Self { path: copy.dir.0.join(&view.name), copy, view: Arc::clone(view) };
        let idle = locked(&view.copies.idle).pop();
        if let Some(copy) = idle {
            return Ok(lent(copy));
        }

        let counted = Arc::clone(&view.copies.count);
        let copies = Arc::strong_count(&counted) as u64 - 1;
        let bytes = view.bytes.saturating_add(view.size.bytes.saturating_mul(copies));
        store.reserve_unpacked(&view.root, view.hash, bytes).await.map_err(not_ready)?;

        let original = Arc::clone(view);
        let make = move || {
            let dir = make_dir(&original.root.join(original.hash.to_string()))?;
            let path = dir.0.join(&original.name);
            replicate(&original.path(), &path, DataMethod::Copy)?;
            Ok(StoredCopy { digest: FileDigest::below(&path)?, dir, _counted: counted })
        };
        blocking(make).await.map(lent)
    }

    /// Moves the copy into a work directory.
    pub(super) fn move_to(&mut self, path: &Path) -> io::Result<()> {
        move_directory(&self.path, path)?;
        self.path = path.to_owned();
        Ok(())
    }

    /// Keeps the copy for the next command, unless this one has changed it. Call it after the command's end. Blocks.
    pub(crate) fn give_back(self) {
        let Self { copy, view, path } = self;
        // The digest has the inodes, so no link leads this to another directory.
        let is_intact = FileDigest::below(&path).is_ok_and(|now| now == copy.digest);
        if is_intact && move_directory(&path, &copy.dir.0.join(&view.name)).is_ok() {
            locked(&view.copies.idle).push(copy);
        }
    }
}
