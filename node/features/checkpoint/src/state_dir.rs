//! The directory with a command's state: turns it into a directory blob and back. Does not know whether anything
//! writes to it.

use crate::locked;
use crate::shelf::end_waiting;
use rc_node_base::text::strip_os_error_code;
use rc_node_sandbox::removal::remove_path;
use rc_node_store::blobs::{BlobError, BlobRepository, PinGuard};
use rc_node_tree::{
    BlobSink, BlobSource, LocalTree, TreeError, TreeFailure, UnpackOptions, UploadSource, WalkOptions, unpack,
};
use rc_scheduler::{BlobHash, BlobRef, TaskId};
use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown};
use std::path::{Path, PathBuf};
use std::sync::Mutex;

/// The place of a command's state.
#[derive(Clone, Debug)]
pub struct StateDirectory {
    work: PathBuf,
    pub(crate) name: PathBuf,
    /// Its path as the command sees it, without links.
    pub(crate) seen: PathBuf,
}

/// Why a directory was not stored.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SnapshotError {
    /// A later moment may be better.
    #[error("{0}")]
    Busy(String),
    #[error("it finds no room: {0}")]
    Full(String),
    #[error("{0}")]
    Failed(String),
}

impl From<TreeFailure<BlobError>> for SnapshotError {
    fn from(failure: TreeFailure<BlobError>) -> Self {
        match failure {
            TreeFailure::Blobs(error) if error.is_full() || matches!(error, BlobError::TooLong { .. }) => {
                Self::Full(strip_os_error_code(&error))
            }
            TreeFailure::Blobs(error) => Self::Failed(error.to_string()),
            TreeFailure::Tree(error) => Self::Failed(error.to_string()),
        }
    }
}

impl StateDirectory {
    /// The directory `name` in the work directory `work`, which the command sees as `work_seen`.
    #[must_use]
    pub fn new(work: &Path, work_seen: &Path, name: &Path) -> Self {
        let real = (work_seen == work).then(|| work.canonicalize().ok()).flatten();
        Self { work: work.to_owned(), name: name.to_owned(), seen: real.as_deref().unwrap_or(work_seen).join(name) }
    }

    pub(crate) fn path(&self) -> PathBuf {
        self.work.join(&self.name)
    }

    /// Makes the directory, empty if asked, and those above it. No process of the command runs yet. Blocks.
    pub(crate) fn create(&self, is_emptied: bool, mode: u32) -> io::Result<()> {
        let (owner, mut dir) = (fs::metadata(&self.work)?, self.work.clone());
        for part in self.name.components() {
            dir.push(part);
            match fs::symlink_metadata(&dir) {
                Ok(about) if !about.is_dir() => return Err(io::ErrorKind::NotADirectory.into()),
                Ok(_) if is_emptied && dir == self.path() => remove_path(&dir)?,
                Ok(_) => continue,
                Err(_) => {}
            }
            fs::create_dir(&dir)?;
            fs::set_permissions(&dir, PermissionsExt::from_mode(mode))?;
            if rustix::process::geteuid().is_root() {
                chown(&dir, Some(owner.uid()), Some(owner.gid()))?;
            }
        }
        Ok(())
    }

    /// Fills the empty directory.
    pub(crate) async fn restore(&self, blobs: &BlobRepository, root: BlobHash) -> io::Result<()> {
        let (owner, mut options) = (fs::metadata(&self.work)?, UnpackOptions::default());
        options.owner = rustix::process::geteuid().is_root().then(|| (owner.uid(), owner.gid()));
        let unpacked = unpack(&StoredBlobs(blobs), root, &self.path(), options).await;
        unpacked.map_err(|failure| io::Error::other(SnapshotError::from(failure)))
    }

    /// Lists the directory. Blocks.
    pub(crate) fn walk(&self) -> Result<LocalTree, SnapshotError> {
        let is_directory = |part: &Path| fs::symlink_metadata(self.work.join(part)).is_ok_and(|about| about.is_dir());
        if !self.name.ancestors().all(is_directory) {
            // A program may be replacing it as a whole.
            return Err(SnapshotError::Busy(format!("{} is missing, or is no directory", self.name.display())));
        }
        let mut options = WalkOptions::default();
        (options.is_confirmed, options.is_exact) = (true, true);
        options.owner = Some(fs::metadata(&self.work).map_err(|error| SnapshotError::Failed(error.to_string()))?.uid());
        LocalTree::walk(&self.path(), &options).map_err(|error: TreeError| SnapshotError::Failed(error.to_string()))
    }

    async fn walk_aside(&self) -> Result<LocalTree, SnapshotError> {
        let this = self.clone();
        let walked = tokio::task::spawn_blocking(move || this.walk()).await;
        walked.map_err(|error| SnapshotError::Failed(error.to_string()))?
    }

    /// Stores the directory, and returns its blob and the length of its files; `None` if it is empty. The files in
    /// `mapped` may have changed without a new date.
    pub(crate) async fn store(
        &self,
        sink: &SnapshotBlobs,
        cache_dir: &Path,
        mapped: &BTreeSet<PathBuf>,
    ) -> Result<Option<(BlobRef, u64)>, SnapshotError> {
        let mut tree = self.walk_aside().await?;
        if tree.entries().len() <= 1 {
            return Ok(None);
        }
        tree.read_again(|path| mapped.contains(path));
        drop(tokio::fs::create_dir_all(cache_dir).await);
        let stored = tree.store(sink, cache_dir).await;
        // Without a sandbox, a daemon of the command may have escaped the freeze.
        if self.walk_aside().await?.entries() != tree.entries() {
            return Err(SnapshotError::Busy(format!("{} changes while it is copied", self.name.display())));
        }
        Ok(Some((stored?.root, tree.file_bytes())))
    }
}

struct StoredBlobs<'a>(&'a BlobRepository);

impl BlobSource for StoredBlobs<'_> {
    type Error = BlobError;
    type File = PathBuf;

    async fn file(&self, hash: BlobHash) -> Result<PathBuf, BlobError> {
        self.0.file(hash).await
    }
}

/// Protects the blobs of one copy until its note does. Dropping it lets those give way that no note names.
pub(crate) struct SnapshotBlobs {
    blobs: BlobRepository,
    task: TaskId,
    pins: Mutex<Vec<PinGuard>>,
    added: Mutex<Vec<BlobHash>>,
}

impl SnapshotBlobs {
    pub(crate) fn new(blobs: &BlobRepository, task: TaskId) -> Self {
        Self { blobs: blobs.clone(), task, pins: Mutex::default(), added: Mutex::default() }
    }
}

impl Drop for SnapshotBlobs {
    fn drop(&mut self) {
        locked(&self.pins).clear();
        end_waiting(&self.blobs, self.task, std::mem::take(&mut *locked(&self.added)));
    }
}

impl BlobSink for SnapshotBlobs {
    type Error = BlobError;

    async fn missing(&self, hashes: &[BlobHash]) -> Result<Vec<BlobHash>, BlobError> {
        locked(&self.pins).push(self.blobs.pin(hashes.iter().copied()));
        Ok(hashes.iter().copied().filter(|hash| self.blobs.here(hash).is_none()).collect())
    }

    async fn put(&self, source: UploadSource, bytes: u64) -> Result<io::Result<BlobRef>, BlobError> {
        let blob = self.blobs.put(source, Some(bytes), u64::MAX).await?;
        locked(&self.pins).push(self.blobs.pin([blob.hash]));
        locked(&self.added).push(blob.hash);
        Ok(Ok(blob))
    }
}
