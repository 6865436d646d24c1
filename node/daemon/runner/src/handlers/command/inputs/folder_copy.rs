//! Gives a command the folder of `--here`. The copy that an earlier command has used moves into the work directory, and
//! only the files that differ are written. Unlike an overlay, that works at all sandbox levels, and directories can be
//! renamed.

mod copy;
pub(crate) mod links;
mod return_trip;
mod shared_mount;
#[cfg(unix)]
mod state;

#[cfg(windows)]
pub(crate) use crate::handlers::command::absent::FolderState;
pub(crate) use shared_mount::SharedMount;
#[cfg(unix)]
pub(crate) use state::FolderState;

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::{Duration, Instant};
use std::{fs, io};

use copy::{FolderChanges, FolderCopy};
use rc_node_base::disks::disk_space::COMMAND_SPARE_BYTES;
use rc_node_base::file_details::ClockLag;
use rc_node_base::locks::locked;
use rc_node_handler::TaskContext;
use rc_node_model::command::result::ResultFiles;
use rc_node_model::task::error::TaskError;
use rc_node_model::task_types::command::CheckedCommand;
use rc_node_model::task_types::folder::CommandFolder;
use rc_node_sandbox::directory::OpenDirectory;
use rc_node_sandbox::{SandboxTier, can_alias};
use rc_node_store::blobs::BlobRepository;
use rc_node_tree::{TreeEntry, TreeListing, UnpackOptions};
use rc_scheduler::BlobHash;
use serde::Deserialize;
use serde_json::Value;

use super::data::view::{OwnedDirectory, make_dir};
use super::files::{WorkDirSnapshot, not_copied};
use super::trees::{TaskBlobs, not_unpacked};
use crate::handlers::command::confinement::home::TaskDirs;
use crate::handlers::command::confinement::workdir;
use crate::handlers::command::results::search::open_parent;
use crate::handlers::command::{CommandHandler, system};

/// Most copies that wait for a command, and most entries of all but the newest: each takes about 400 bytes of memory.
const IDLE_MAX: usize = 32;
const IDLE_ENTRIES_MAX: usize = 200_000;
/// A copy that has waited longer is compared again, because a cleaner of temporary files may have been at it.
const TRUSTED_TIME: Duration = Duration::from_secs(2);
/// The name of an idle copy in its private directory.
const IDLE_NAME: &str = "folder";

/// The commands that share copies: the folder's path on the submitter's device, whether that may be a guest and which
/// one, and the correction of the dates.
type CopyScope = (PathBuf, (bool, Option<rc_scheduler::DeviceId>), Option<ClockLag>);

struct IdleCopy {
    scope: CopyScope,
    root: BlobHash,
    copy: FolderCopy,
    /// It lies beside the views of `data`, so the store counts it, and removes it with the blob.
    holder: OwnedDirectory,
    since: Instant,
}

/// The copies that wait for a command, the newest last.
#[derive(Default)]
pub(crate) struct IdleFolders(Mutex<Vec<IdleCopy>>);

/// A copy in a work directory.
pub(crate) struct LentFolder {
    scope: CopyScope,
    root: BlobHash,
    copy: FolderCopy,
    /// Below the work directory.
    pub(crate) dir: PathBuf,
    changes: OnceLock<Option<FolderChanges>>,
}

async fn blocking<T: Send + 'static>(work: impl FnOnce() -> io::Result<T> + Send + 'static) -> io::Result<T> {
    tokio::task::spawn_blocking(work).await.map_err(io::Error::other)?
}

fn disk_bytes<'a>(entries: impl Iterator<Item = &'a TreeEntry>) -> u64 {
    entries.map(TreeEntry::disk_bytes).fold(0, u64::saturating_add)
}

/// Removes a file, a link or a directory.
pub(crate) fn remove_entry(path: &Path) -> io::Result<()> {
    if path.symlink_metadata()?.is_dir() { crate::handlers::removal::remove_path(path) } else { fs::remove_file(path) }
}

/// Changes the entries of the read-only directory above a work directory.
pub(crate) fn with_open_top(dirs: &TaskDirs, change: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
    let closed = fs::metadata(&dirs.top)?.permissions();
    system::set_mode(&dirs.top, 0o700)?;
    change().and(fs::set_permissions(&dirs.top, closed))
}

/// The name under which a folder keeps its path and its caches. A cache may hold a secret, and a guest could claim any name.
pub(crate) fn returning_key(ctx: &TaskContext, payload: &CheckedCommand) -> Option<String> {
    let name = payload.folder.as_ref()?.hints.returns_as.as_ref()?;
    let is_plain = payload.secrets.is_empty() && payload.volume.is_none() && payload.snapshot.is_none();
    (is_plain && !ctx.settings().scope.is_for_guest).then(|| format!("/{name}"))
}

async fn empty_copy(ctx: &TaskContext, (.., lag): &CopyScope, root: BlobHash) -> Result<FolderCopy, TaskError> {
    let mut listing = TreeListing::fetch(&TaskBlobs(ctx), root).await.map_err(|failure| not_unpacked(ctx, failure))?;
    lag.iter().for_each(|lag| listing.map_dates(|date| lag.device_date(date)));
    FolderCopy::new(listing)
        .ok_or_else(|| TaskError::invalid("the directory has a path that this device cannot create"))
}

impl IdleCopy {
    /// Moves the copy to `to`, as one of the `newer` version if there is any. Blocks.
    fn move_in(self, newer: Option<FolderCopy>, dirs: &TaskDirs, to: &Path) -> io::Result<FolderCopy> {
        let top = self.holder.0.join(IDLE_NAME);
        let mut copy = self.copy;
        if self.since.elapsed() > TRUSTED_TIME {
            copy.discard(&top, &copy.changes(&OpenDirectory::open(&top)?)?)?;
        }
        if let Some(newer) = newer {
            let older = std::mem::replace(&mut copy, newer);
            copy.adopt(&top, older)?;
        }
        with_open_top(dirs, || fs::rename(top, to)).map(|()| copy)
    }

    fn uncount(&self, store: &BlobRepository) {
        store.release_unpacked(&self.root, disk_bytes(self.copy.listing.entries()));
    }
}

impl IdleFolders {
    /// Moves the best idle copy to `to`; `None` if there is none that can be used.
    async fn take(
        &self,
        ctx: &TaskContext,
        (scope, root): (&CopyScope, BlobHash),
        dirs: TaskDirs,
        to: PathBuf,
    ) -> Option<FolderCopy> {
        let store = ctx.blobs()?.repository()?;
        let idle = {
            let mut all = locked(&self.0);
            let own = all.iter().enumerate().filter(|(_, idle)| idle.scope == *scope);
            let (at, _) = own.max_by_key(|(_, idle)| idle.root == root)?;
            all.remove(at)
        };
        let _pin = store.pin([idle.root]);
        // Otherwise the store is removing the copy.
        store.total_bytes(&idle.root)?;

        let mut newer = None;
        if idle.root != root {
            idle.uncount(store);
            newer = Some(empty_copy(ctx, scope, root).await.ok()?);
        }
        blocking(move || idle.move_in(newer, &dirs, &to)).await.ok()
    }

    /// Puts a command's folder into its empty work directory, which only the node can enter.
    pub(crate) async fn lend(
        &self,
        ctx: &TaskContext,
        folder: &CommandFolder,
        mut inputs: WorkDirSnapshot,
    ) -> Result<WorkDirSnapshot, TaskError> {
        inputs.folder = Some(folder.clone());
        let Some(tree) = folder.tree.clone() else { return Ok(inputs) };
        ctx.check_readable(tree.root).await?;
        inputs.make_directories(&tree.path, None).map_err(not_copied)?;
        let top = inputs.dirs.work.join(&tree.path);
        let author = (ctx.settings().scope.is_for_guest, ctx.settings().scope.guest);
        let scope = (folder.origin.path.clone(), author, folder.hints.lag.clone());
        let mut copy = match self.take(ctx, (&scope, tree.root), inputs.dirs.clone(), top.clone()).await {
            Some(copy) => copy,
            None => empty_copy(ctx, &scope, tree.root).await?,
        };

        let missing = copy.missing();
        let bytes = disk_bytes(copy.listing.entries().zip(&missing).filter_map(|(entry, is)| is.then_some(entry)));
        if let Some(store) = ctx.blobs().and_then(|blobs| blobs.repository()) {
            store.make_disk_room(bytes.saturating_add(COMMAND_SPARE_BYTES)).await;
        }
        inputs.make_room_for(ctx, bytes)?;
        let mut options = UnpackOptions::default();
        options.owner = inputs.user.map(|user| (user.uid, user.gid));
        options.keeps_top = tree.path.as_os_str().is_empty();
        let unpacked = copy.listing.unpack_some(&TaskBlobs(ctx), &top, options, &missing).await;
        unpacked.map_err(|failure| not_unpacked(ctx, failure))?;

        let note = move || {
            copy.note_written(&top, &missing)?;
            inputs.note_folder(copy.statuses().map(|(path, status)| (joined(&tree.path, path), status)));
            let lent = LentFolder { scope, root: tree.root, copy, dir: tree.path, changes: OnceLock::new() };
            inputs.lent_folder = Some(Arc::new(lent));
            Ok(inputs)
        };
        blocking(note).await.map_err(not_copied)
    }

    /// Takes a copy out of its work directory after the command's end, if the store in `views` has room for it.
    async fn keep(&self, ctx: &TaskContext, lent: LentFolder, dirs: &TaskDirs, views: &Path) -> Option<()> {
        let store = ctx.blobs()?.repository()?;
        let _pin = store.pin([lent.root]);
        let copies = locked(&self.0).iter().filter(|idle| idle.root == lent.root).count() as u64 + 1;
        let bytes = disk_bytes(lent.copy.listing.entries()).saturating_mul(copies);
        store.reserve_unpacked(views, lent.root, bytes).await.ok()?;

        let parent = views.join(lent.root.to_string());
        let dirs = dirs.clone();
        let idle = blocking(move || lent.move_out(&dirs, &parent)).await.ok()?;

        let mut all = locked(&self.0);
        while all.len() >= IDLE_MAX || all.iter().map(|idle| idle.copy.entry_count()).sum::<usize>() > IDLE_ENTRIES_MAX
        {
            let oldest = all.remove(0);
            oldest.uncount(store);
            rc_node_base::blocking::after_starts(move || drop(oldest));
        }
        all.push(idle);
        Some(())
    }
}

/// `Path::join` would end with a slash for an empty path.
fn joined(dir: &Path, below: &Path) -> PathBuf {
    if below.as_os_str().is_empty() { dir.to_owned() } else { dir.join(below) }
}

impl LentFolder {
    /// Whether the folder has brought this path below the work directory.
    pub(crate) fn has(&self, path: &Path) -> bool {
        path.strip_prefix(&self.dir).is_ok_and(|below| self.copy.position(below).is_some())
    }

    /// The folder's place in the work directory, with the path of each entry below it.
    pub(crate) fn paths(&self) -> impl Iterator<Item = (&Path, &Path)> {
        self.copy.statuses().map(|(path, _)| (&*self.dir, path))
    }

    /// All that differs from the stored folder at the command's end; `None` if a part cannot be read. Blocks.
    pub(crate) fn changes(&self, dirs: &TaskDirs) -> Option<&FolderChanges> {
        let compare = || {
            let work = OpenDirectory::open(&dirs.work)?;
            self.copy.changes(&open_parent(&work, &self.dir.join(IDLE_NAME))?.unwrap_or(work))
        };
        self.changes.get_or_init(|| compare().ok()).as_ref()
    }

    fn move_out(mut self, dirs: &TaskDirs, parent: &Path) -> io::Result<IdleCopy> {
        self.changes(dirs);
        let changes = self.changes.take().flatten().ok_or(io::ErrorKind::InvalidData)?;
        let holder = make_dir(parent)?;
        let top = holder.0.join(IDLE_NAME);
        with_open_top(dirs, || {
            // No other user can swap a directory for a link now.
            open_parent(&OpenDirectory::open(&dirs.work)?, &self.dir.join(IDLE_NAME))?;
            fs::rename(joined(&dirs.work, &self.dir), &top)?;
            fs::create_dir_all(&dirs.work)?;
            // Only the files of its owner can be fetched from a kept directory.
            #[cfg(unix)]
            std::os::unix::fs::lchown(
                &dirs.work,
                Some(std::os::unix::fs::MetadataExt::uid(&dirs.home.symlink_metadata()?)),
                None,
            )?;
            Ok(())
        })?;

        OpenDirectory::open(&top)?;
        system::take_back(&top)?;
        system::set_mode(&top, 0o700)?;
        self.copy.discard(&top, &changes)?;
        Ok(IdleCopy { scope: self.scope, root: self.root, copy: self.copy, holder, since: Instant::now() })
    }
}

/// A second, absolute path of a directory below the work directory.
#[derive(Clone)]
pub(crate) struct FolderAlias {
    pub(crate) below: PathBuf,
    pub(crate) path: PathBuf,
    /// The command starts there. Otherwise only its absolute paths lead there.
    is_entered: bool,
    /// The paths of the device that the command sees.
    granted: Vec<PathBuf>,
}

impl FolderAlias {
    /// The path under which the command works on a path below its work directory, if that is one of the alias.
    pub(crate) fn seen(&self, path: &Path) -> Option<PathBuf> {
        Some(joined(&self.path, path.strip_prefix(&self.below).ok().filter(|_| self.is_entered)?))
    }
}

impl CommandHandler {
    /// Gives a folder that returns under this key the state that the device has kept for it.
    pub(crate) async fn add_folder_state(
        &self,
        key: Option<String>,
        inputs: WorkDirSnapshot,
        state: &mut Option<FolderState>,
    ) -> Result<WorkDirSnapshot, TaskError> {
        let Some(key) = key else { return Ok(inputs) };
        let kept = self.kept.clone();
        let (placed, inputs) =
            blocking(move || Ok((FolderState::place(&key, &kept, &inputs), inputs))).await.map_err(not_copied)?;
        *state = Some(placed);
        Ok(inputs)
    }

    /// Keeps what the next command in the folder can use. `may_keep`: others may see the work directory. Returns whether
    /// that is still worth keeping.
    pub(crate) async fn leave_folder(
        &self,
        ctx: &TaskContext,
        (lent, state): (LentFolder, Option<FolderState>),
        dirs: &TaskDirs,
        done: &Result<Value, TaskError>,
        may_keep: bool,
    ) -> bool {
        // An attempt without a result has missed a program, and its caches may remember that.
        let result = done.as_ref().map_or_else(|error| error.result.as_deref(), Some);
        let state = if result.is_some() { state } else { None };
        let returns = state.is_some();
        let own_dirs = dirs.clone();
        let compare = move || {
            state.into_iter().for_each(|state| state.keep(&own_dirs));
            let has_changes = lent.changes(&own_dirs).is_none_or(|changes| !changes.paths.is_empty());
            Ok((lent, has_changes))
        };
        let Ok((lent, has_changes)) = blocking(compare).await else { return false };

        if let Some(files) = result.filter(|_| returns).and_then(|result| ResultFiles::deserialize(result).ok()) {
            lent.store_results(ctx, dirs, &files, self.shelter.other_user().map(|user| user.uid)).await;
        }
        let may_keep = may_keep && (has_changes || !workdir::is_stopped(ctx, done));
        let views = &self.data.root;
        let can_move =
            cfg!(unix) && system::is_on_one_file_system(views.parent().unwrap_or(&self.work_root), &dirs.top);
        if !can_move || may_keep && workdir::has_unreturned_work(done) {
            return may_keep;
        }
        self.folders.keep(ctx, lent, dirs, views).await;
        may_keep && dirs.has_files_outside()
    }

    /// The mount that gives a command's folder the path that it has on the submitter's device.
    pub(crate) fn alias(&self, ctx: &TaskContext, payload: &CheckedCommand) -> Option<FolderAlias> {
        let folder = payload.folder.as_ref()?;
        if self.shelter.tier() != SandboxTier::Namespaces {
            return None;
        }
        let mut granted = self.granted_paths(ctx, payload).ok()?;
        granted.extend(self.software.present());

        let own = FolderAlias {
            below: folder.dir().to_owned(),
            path: folder.origin.path.clone(),
            is_entered: false,
            granted,
        };
        // Paths with `..` need the directories above the folder, too.
        let mut whole = own.clone();
        while whole.below.file_name().is_some() && whole.below.file_name() == whole.path.file_name() {
            whole.below.pop();
            whole.path.pop();
        }
        // A checkpoint looks for open files below one path for the whole work directory.
        whole.is_entered = payload.checkpoint.is_none() || whole.below.as_os_str().is_empty();
        [whole, own].into_iter().find(|alias| can_alias(&alias.path, &alias.granted))
    }

    /// The path under which a command works on its work directory.
    #[cfg(unix)]
    pub(crate) fn work_seen(&self, inputs: &WorkDirSnapshot) -> PathBuf {
        let aliased = inputs.alias.as_ref().and_then(|alias| alias.seen(Path::new("")));
        aliased.unwrap_or_else(|| self.dirs_seen(&inputs.dirs).work)
    }
}
