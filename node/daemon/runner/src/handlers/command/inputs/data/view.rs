//! Makes a blob a read-only file or directory with a name: with hard links of the store's files where that is safe and
//! possible, and otherwise with copies.

use rc_node_base::locks::locked;
use std::collections::HashMap;
use std::ffi::OsString;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::SystemTime;

use rc_scheduler::{BlobHash, BlobRef};

use rc_node_base::file_details::from_nanoseconds;
use rc_node_handler::TaskContext;
use rc_node_model::task::error::TaskError;
use rc_node_model::task_types::data::DataKind;
use rc_node_store::blobs::BlobRepository;
use rc_node_tree::{BlobSource, TreeRoot, UnpackOptions, find_entries, unpack};

use super::changes::{ChangeDetector, ViewState};
use super::copies::ViewCopies;
use super::placement::DataUsage;
use super::{DataExposure, blocking, not_ready};
use crate::handlers::command::inputs::trees::not_unpacked;
use crate::handlers::command::system::{MetadataExt, directory_builder, set_mode};
use crate::handlers::removal::remove_path;

/// The mode of a file. Commands may run as another user.
const READABLE: u32 = 0o444;
/// The mode of a program, and of a directory.
pub(super) const RUNNABLE: u32 = 0o555;
/// The mode of the directories above a view: commands pass through them, but cannot list them.
const PASSABLE: u32 = 0o711;

/// A directory that is removed when this is dropped, which blocks.
pub(crate) struct OwnedDirectory(pub(crate) PathBuf);

impl Drop for OwnedDirectory {
    fn drop(&mut self) {
        if let Some(error) = remove_path(&self.0).err().filter(|error| error.kind() != io::ErrorKind::NotFound) {
            tracing::warn!(%error, path = %self.0.display(), "cannot remove the data of a command");
        }
    }
}

/// A directory whose only entry is a blob under a name.
pub(super) struct DataView {
    /// The directory of all views.
    pub(super) root: PathBuf,
    pub(super) hash: BlobHash,
    pub(super) kind: DataKind,
    pub(super) name: OsString,
    /// The disk space that it takes besides the store's files.
    pub(super) bytes: u64,
    /// The room that a copy takes.
    pub(super) size: DataUsage,
    pub(super) copies: ViewCopies,
    is_large: bool,
    is_small: bool,
    changes: Mutex<ChangeDetector>,
    dir: OwnedDirectory,
}

impl DataView {
    pub(super) fn dir(&self) -> &Path {
        &self.dir.0
    }

    /// The path of its file or directory.
    pub(super) fn path(&self) -> PathBuf {
        self.dir().join(&self.name)
    }

    /// Whether it has so many files that its changes are watched.
    pub(super) const fn is_large(&self) -> bool {
        self.is_large
    }

    /// Compares it with what was made. Blocks.
    pub(super) fn state(&self) -> ViewState {
        locked(&self.changes).state(self.dir())
    }

    /// Whether it is intact, and has so few files that the answer does not block.
    pub(super) fn is_plainly_intact(&self) -> bool {
        self.is_small && self.state() == ViewState::Intact
    }

    /// Gives up its watch until it is used again. Blocks.
    pub(super) fn stop_watching(&self) {
        locked(&self.changes).stop_watching();
    }
}

/// A view that is to be made.
pub(super) struct ViewOrder<'a> {
    pub(super) ctx: &'a TaskContext,
    pub(super) store: &'a BlobRepository,
    pub(super) root: &'a Path,
    pub(super) exposure: DataExposure,
    pub(super) hash: BlobHash,
    pub(super) kind: DataKind,
    pub(super) name: OsString,
    /// The disk space of the blob's other views.
    pub(super) bytes_counted: u64,
}

/// The blobs of a directory, each checked against its hash once.
struct CheckedBlobs<'a> {
    ctx: &'a TaskContext,
    files: Arc<Mutex<HashMap<BlobHash, PathBuf>>>,
}

impl BlobSource for CheckedBlobs<'_> {
    type Error = TaskError;
    type File = PathBuf;

    async fn file(&self, hash: BlobHash) -> Result<PathBuf, TaskError> {
        if let Some(file) = locked(&self.files).get(&hash) {
            return Ok(file.clone());
        }
        let file = self.ctx.blob(hash).await?;
        locked(&self.files).insert(hash, file.clone());
        Ok(file)
    }
}

impl ViewOrder<'_> {
    pub(super) async fn make(&self) -> Result<DataView, TaskError> {
        // Reads all of the blob, and checks it.
        let blob = self.ctx.blob(self.hash).await?;
        // From here on, the store removes the view with the blob.
        self.reserve(0).await?;
        let parent = self.root.join(self.hash.to_string());
        let dir = blocking(move || make_dir(&parent)).await?;
        let path = dir.0.join(&self.name);
        match self.kind {
            DataKind::Directory => self.unpack(blob, path).await?,
            DataKind::Program => self.place(blob, RUNNABLE, path).await?,
            DataKind::File => self.place(blob, READABLE, path).await?,
        }

        let Self { hash, kind, exposure, .. } = *self;
        let root = self.root.to_owned();
        let name = self.name.clone();
        let view = blocking(move || {
            set_mode(&dir.0, RUNNABLE)?;
            let changes = ChangeDetector::new(&dir.0, exposure)?;
            Ok(DataView {
                root,
                hash,
                kind,
                name,
                bytes: changes.own_bytes(),
                size: changes.size(),
                copies: ViewCopies::default(),
                is_large: changes.is_large(),
                is_small: changes.is_small(),
                changes: Mutex::new(changes),
                dir,
            })
        });
        let view = view.await?;
        self.reserve(view.bytes).await?;
        Ok(view)
    }

    async fn reserve(&self, bytes: u64) -> Result<(), TaskError> {
        let bytes = self.bytes_counted.saturating_add(bytes);
        self.store.reserve_unpacked(self.root, self.hash, bytes).await.map_err(not_ready)
    }

    async fn place(&self, blob: PathBuf, mode: u32, path: PathBuf) -> Result<(), TaskError> {
        let from = blob.clone();
        let to = path.clone();
        let may_link = self.exposure != DataExposure::Writable;
        let unlinked = move || (!(may_link && link(&from, mode, None, &to)?)).then(|| fs::metadata(&from)).transpose();
        let Some(about) = blocking(unlinked).await? else { return Ok(()) };
        self.reserve(about.len()).await?;
        // File systems that can share blocks between files do so here.
        blocking(move || fs::copy(blob, &path).and_then(|_| set_mode(&path, mode))).await
    }

    async fn unpack(&self, root: PathBuf, path: PathBuf) -> Result<(), TaskError> {
        let source = CheckedBlobs { ctx: self.ctx, files: Arc::default() };
        let not_unpacked = |failure| not_unpacked(self.ctx, failure);
        let mut bytes = TreeRoot::fetch(&source, self.hash).await.map_err(not_unpacked)?.disk_bytes();
        let top = path.clone();
        let may_link = self.exposure != DataExposure::Writable;
        let prepare = move || {
            let can_link = may_link && fs::hard_link(root, &top).and_then(|()| fs::remove_file(&top)).is_ok();
            fs::create_dir(top).map(|()| can_link)
        };
        let mut options = UnpackOptions::default();
        options.read_only = true;

        if blocking(prepare).await? {
            for entry in find_entries(&source, self.hash, |_| true).await.map_err(not_unpacked)? {
                bytes = bytes.saturating_sub(entry.large().map_or(0, |blob| blob.bytes));
            }
            let files = Arc::clone(&source.files);
            options.link = Some(Box::new(move |blob: BlobRef, mode: u32, date_ns: Option<i64>, to: &Path| {
                locked(&files)
                    .get(&blob.hash)
                    .map_or(Ok(false), |from| link(from, mode, date_ns.map(from_nanoseconds), to))
            }));
        }

        self.reserve(bytes).await?;
        unpack(&source, self.hash, &path, options).await.map_err(not_unpacked)
    }
}

/// Creates a directory with a random name in `parent`.
pub(crate) fn make_dir(parent: &Path) -> io::Result<OwnedDirectory> {
    directory_builder(PASSABLE).recursive(true).create(parent)?;
    for dir in parent.ancestors().take(2) {
        // The umask may have taken rights away.
        set_mode(dir, PASSABLE)?;
    }
    let mut random = [0; 12];
    getrandom::fill(&mut random).map_err(io::Error::other)?;
    let dir = parent.join(data_encoding::HEXLOWER.encode(&random));
    directory_builder(0o700).create(&dir)?;
    Ok(OwnedDirectory(dir))
}

/// Gives a file of the store a further name, this mode and this date. Returns `false` if the file system cannot, or
/// if another view has the file with another mode or date: all names share them.
fn link(blob: &Path, mode: u32, date: Option<SystemTime>, to: &Path) -> io::Result<bool> {
    static ONE_AT_A_TIME: Mutex<()> = Mutex::new(());
    let _turn = locked(&ONE_AT_A_TIME);
    let about = fs::metadata(blob)?;
    let has = about.mode() & 0o777;
    let new_date = date.filter(|date| about.modified().ok() != Some(*date));
    if about.nlink() > 1 && (has != mode || new_date.is_some()) && [READABLE, RUNNABLE].contains(&has) {
        return Ok(false);
    }
    let is_linked = fs::hard_link(blob, to).is_ok();
    if is_linked {
        new_date.map_or(Ok(()), |date| fs::File::open(to)?.set_modified(date))?;
        set_mode(to, mode)?;
    }
    Ok(is_linked)
}
