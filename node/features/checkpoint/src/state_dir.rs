//! The directory with a command's state: turns it into a directory blob and back. Does not know whether anything
//! writes to it.

use crate::claims::SnapshotClaims;
use crate::spool::{BlobSpool, SpooledSnapshot};
use rc_node_base::text::strip_os_error_code;
use rc_node_sandbox::removal::remove_path;
use rc_node_store::blobs::{BlobError, BlobRepository};
use rc_node_tree::{
    BlobSource, EntryKind, LocalTree, TreeError, TreeFailure, UnpackOptions, WalkOptions, find_entries, unpack,
};
use rc_scheduler::BlobHash;
use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown};
use std::path::{Path, PathBuf};

/// The endings of the files that belong to a database of SQLite.
pub(crate) const SQLITE_SUFFIXES: [&str; 3] = ["-wal", "-shm", "-journal"];

/// The place of a command's state.
#[derive(Clone, Debug)]
pub struct StateDirectory {
    work: PathBuf,
    pub(crate) name: PathBuf,
    /// Its path as the command sees it, without links.
    pub(crate) seen: PathBuf,
    options: WalkOptions,
}

/// Why a directory was not stored.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SnapshotError {
    /// A later moment may be better.
    #[error("{0}")]
    Busy(String),
    /// The store or its disk is full.
    #[error("it finds no room: {0}")]
    Full(String),
    /// Anything else.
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
        let seen = real.as_deref().unwrap_or(work_seen).join(name);
        let mut options = WalkOptions::default();
        options.is_confirmed = true;
        options.is_exact = true;
        Self { work: work.to_owned(), name: name.to_owned(), seen, options }
    }

    /// The same for the single file `path`, with the files that SQLite keeps beside it.
    #[must_use]
    pub fn of_file(work: &Path, work_seen: &Path, path: &Path) -> Self {
        let mut this = Self::new(work, work_seen, path.parent().unwrap_or(path));
        let name = path.file_name().unwrap_or_default();
        this.options.only =
            [""].iter().chain(&SQLITE_SUFFIXES).map(|end| [name, end.as_ref()].into_iter().collect()).collect();
        this
    }

    /// The directory of a volume.
    #[must_use]
    pub fn of_volume(dir: &Path) -> Self {
        let mut this = Self::new(dir, dir, Path::new(""));
        this.options.keeps_all_links = true;
        this.options.cuts_files = true;
        this
    }

    /// Has large files cut into pieces.
    pub(crate) const fn cut_files(&mut self, cuts: bool) {
        self.options.cuts_files = cuts;
    }

    /// Whether a path in the directory belongs to the state.
    pub(crate) fn has(&self, below: &Path) -> bool {
        self.options.only.is_empty() || self.options.only.iter().any(|name| below == name)
    }

    /// The state's path for messages.
    pub(crate) fn shown(&self) -> String {
        let path = self.options.only.first().map_or_else(|| self.name.clone(), |name| self.name.join(name));
        if path.as_os_str().is_empty() { "the directory".to_owned() } else { path.display().to_string() }
    }

    pub(crate) fn path(&self) -> PathBuf {
        self.work.join(&self.name)
    }

    /// Makes the directory and those above it, and removes the state if asked. No process of the command runs yet. Blocks.
    pub(crate) fn create(&self, is_emptied: bool, mode: u32) -> io::Result<()> {
        let owner = fs::metadata(&self.work)?;
        let mut dir = self.work.clone();
        for part in self.name.components() {
            dir.push(part);
            match fs::symlink_metadata(&dir) {
                Ok(about) if !about.is_dir() => return Err(io::ErrorKind::NotADirectory.into()),
                Ok(_) if is_emptied && self.options.only.is_empty() && dir == self.path() => remove_path(&dir)?,
                Ok(_) => continue,
                Err(_) => {}
            }

            fs::create_dir(&dir)?;
            fs::set_permissions(&dir, PermissionsExt::from_mode(mode))?;
            if rustix::process::geteuid().is_root() {
                chown(&dir, Some(owner.uid()), Some(owner.gid()))?;
            }
        }

        let mut files =
            self.options.only.iter().map(|name| dir.join(name)).filter(|file| file.symlink_metadata().is_ok());
        if is_emptied { files.try_for_each(|file| remove_path(&file)) } else { Ok(()) }
    }

    /// Fills the directory, which lacks the state.
    ///
    /// # Errors
    /// A blob is missing, or a file cannot be written.
    pub async fn restore(&self, blobs: &BlobRepository, root: BlobHash) -> io::Result<()> {
        let owner = fs::metadata(&self.work)?;
        let mut options = UnpackOptions::default();
        options.owner = rustix::process::geteuid().is_root().then(|| (owner.uid(), owner.gid()));
        options.keeps_top = !self.options.only.is_empty();
        let unpacked = unpack(&StoredBlobs(blobs), root, &self.path(), options).await;
        unpacked.map_err(|failure| io::Error::other(SnapshotError::from(failure)))
    }

    /// The number of entries of a stored directory, and the length of its files.
    ///
    /// # Errors
    /// The blob is missing, or is no directory.
    pub async fn measure(blobs: &BlobRepository, root: BlobHash) -> Result<(u64, u64), SnapshotError> {
        let entries = find_entries(&StoredBlobs(blobs), root, |_| true).await?;
        let lengths =
            entries.iter().map(|entry| if let EntryKind::File(file) = &entry.kind { file.blob.bytes } else { 0 });
        Ok((entries.len() as u64, lengths.fold(0, u64::saturating_add)))
    }

    /// Lists the directory. Blocks.
    pub(crate) fn walk(&self) -> Result<LocalTree, SnapshotError> {
        let is_directory = |part: &Path| fs::symlink_metadata(self.work.join(part)).is_ok_and(|about| about.is_dir());
        if !self.name.ancestors().all(is_directory) {
            // A program may be replacing it as a whole.
            return Err(SnapshotError::Busy(format!("{} is missing, or is no directory", self.shown())));
        }
        let mut options = self.options.clone();
        options.owner = Some(fs::metadata(&self.work).map_err(|error| SnapshotError::Failed(error.to_string()))?.uid());
        LocalTree::walk(&self.path(), &options).map_err(|error: TreeError| SnapshotError::Failed(error.to_string()))
    }

    async fn walk_aside(&self) -> Result<LocalTree, SnapshotError> {
        let this = self.clone();
        let walked = tokio::task::spawn_blocking(move || this.walk()).await;
        walked.map_err(|error| SnapshotError::Failed(error.to_string()))?
    }

    /// Reads the directory. `cache_dir` remembers its hashes; the files in `mapped` may have changed without a new date.
    ///
    /// # Errors
    /// See [`SnapshotError`].
    pub async fn read(
        &self,
        blobs: &BlobRepository,
        claims: SnapshotClaims,
        cache_dir: &Path,
        mapped: &BTreeSet<PathBuf>,
    ) -> Result<SpooledSnapshot, SnapshotError> {
        let mut tree = self.walk_aside().await?;
        tree.read_again(|path| mapped.contains(path));
        drop(tokio::fs::create_dir_all(cache_dir).await);
        let spool = BlobSpool::new(blobs, claims);
        let stored = tree.store(&spool, cache_dir).await;

        // Without a sandbox, a daemon of the command may have escaped the freeze.
        if self.walk_aside().await?.entries() != tree.entries() {
            return Err(SnapshotError::Busy(format!("{} changes while it is copied", self.shown())));
        }
        Ok(SpooledSnapshot { spool, root: stored?.root, bytes: tree.file_bytes(), is_empty: tree.entries().len() <= 1 })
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
