//! Creates a private work directory for each command and removes it afterwards, unless the command has failed or
//! has left files that nobody asked for.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

use rc_node_handler::TaskContext;
use rc_node_model::command::result::{KEPT_FIELD, ResultFiles};
use rc_node_model::task::error::{ErrorClass, TaskError};
use rc_node_model::task_types::volume::short_hash;
use rc_node_sandbox::TaskUser;
use rc_node_workdirs::{CACHES_DIR, KEPT_DIR, KeptDirs, KeptReason};
use rc_scheduler::TaskId;
use serde::Deserialize;
use serde_json::Value;

pub use rc_node_sandbox::work_roots::AGENTS_DIR;

use super::home::TaskDirs;
use crate::handlers::command::CommandHandler;
use crate::handlers::command::system::{directory_builder, set_mode};
use crate::handlers::removal::remove_path;

impl CommandHandler {
    /// Keeps the work directories of failed commands in this store.
    #[must_use]
    pub fn with_kept_dirs(mut self, kept: KeptDirs) -> Self {
        self.kept = kept;
        self
    }

    /// The directories for a command: new ones, or spare ones that are as good as new. A `folder` that returns gets the
    /// path that it had.
    pub(crate) async fn work_dir(&self, ctx: &TaskContext, folder: Option<&str>) -> Result<WorkDir, TaskError> {
        let is_single = ctx.settings().scope.has_single_directory;
        let volume = ctx.settings().scope.volume.as_deref().or(folder);
        let layout = if is_single { TaskDirs::single } else { TaskDirs::nested };
        let new = WorkDir::create(&self.work_root, self.shelter.other_user(), layout, volume);

        // Without a sandbox, a process may outlive its command.
        #[cfg(target_os = "linux")]
        if self.shelter.tier() > rc_node_sandbox::SandboxTier::Limits
            && !is_single
            && volume.is_none()
            && self.spare_dirs.note_start()
        {
            if let Some(spare) = self.spare_dirs.take() {
                return Ok(spare);
            }
            let mut dir = new.await?;
            dir.as_new = super::spare_dirs::reset(&dir).ok();
            return Ok(dir);
        }
        new.await
    }

    /// Disposes of the directories of a command that has ended. `may_keep`: others may see them.
    pub(crate) async fn leave_work_dir(
        &self,
        ctx: &TaskContext,
        dir: WorkDir,
        may_keep: bool,
        done: Result<Value, TaskError>,
    ) -> Result<Value, TaskError> {
        #[cfg(target_os = "linux")]
        if dir.as_new.is_some()
            && crate::handlers::command::supervision::replica::key_of(ctx).is_none()
            && done.as_ref().is_ok_and(|result| !has_left_files(result))
        {
            let spare_dirs = self.spare_dirs.clone();
            drop(tokio::task::spawn_blocking(move || spare_dirs.put(dir)).await);
            return done;
        }
        dir.keep_or_remove(ctx, may_keep.then_some(&self.kept), done).await
    }
}

/// A directory that only its owner can enter. Dropping it removes it too, which covers tasks that are aborted.
#[derive(Debug)]
pub(crate) struct WorkDir {
    pub(crate) dirs: TaskDirs,
    /// Its state before the first command, if further ones may use it.
    #[cfg(target_os = "linux")]
    pub(crate) as_new: Option<Vec<super::spare_dirs::DirectoryTraits>>,
}

impl WorkDir {
    /// Creates a new directory below `root`. If commands run as another user, it belongs to that user. The
    /// commands of a `volume` take turns, and all get the same path: servers note it in their settings.
    pub(crate) async fn create(
        root: &Path,
        user: Option<TaskUser>,
        layout: fn(&Path) -> TaskDirs,
        volume: Option<&str>,
    ) -> Result<Self, TaskError> {
        let root = root.to_owned();
        let name = volume.map(|name| format!("volume-{:016x}", short_hash(name.as_bytes())));
        let create = move || {
            let dir = Self {
                dirs: layout(&make(&root, name, user)?),
                #[cfg(target_os = "linux")]
                as_new: None,
            };
            dir.dirs.create(user).map(|()| dir)
        };

        let made = tokio::task::spawn_blocking(create).await.map_err(io::Error::other);
        made.flatten().map_err(|e| {
            TaskError::new(
                ErrorClass::ResourceExhausted,
                format!("cannot create a work directory for the command: {e}"),
            )
        })
    }

    /// Passes the directory to `kept` if the command has failed or left files, and notes that in its result. Removes any
    /// other.
    pub(crate) async fn keep_or_remove(
        self,
        ctx: &TaskContext,
        kept: Option<&KeptDirs>,
        mut done: Result<Value, TaskError>,
    ) -> Result<Value, TaskError> {
        let wanted = match &mut done {
            Ok(result) if has_left_files(result) => Some((result, KeptReason::LeftFiles)),
            Err(TaskError { result: Some(result), .. }) => Some((&mut **result, KeptReason::Failed)),
            _ => None,
        };
        let (Some((result, reason)), Some(kept), Ok(task)) = (wanted, kept.cloned(), ctx.task().parse()) else {
            self.remove().await;
            return done;
        };

        // The thread owns the directory, so that it is not removed while it is being kept.
        if tokio::task::spawn_blocking(move || self.keep(&kept, task, reason)).await.unwrap_or(false) {
            result[KEPT_FIELD] = true.into();
        }
        done
    }

    fn keep(self, kept: &KeptDirs, task: TaskId, reason: KeptReason) -> bool {
        if !self.dirs.is_intact() || set_mode(&self.dirs.top, 0o700).is_err() {
            return false;
        }
        self.dirs.gather();
        kept.keep(task, &self.dirs.work, reason)
    }

    /// Removes the directory and everything in it, without following symbolic links.
    pub(crate) async fn remove(self) {
        // A failed join means that the runtime is shutting down. The next start removes the directory
        // (`sweep_work_root`).
        let _ = tokio::task::spawn_blocking(move || drop(self)).await;
    }
}

impl Drop for WorkDir {
    fn drop(&mut self) {
        // A kept directory is gone.
        if self.dirs.top.symlink_metadata().is_ok() {
            clear(&self.dirs.top);
        }
    }
}

/// Whether a result names files that it does not bring along.
fn has_left_files(result: &Value) -> bool {
    let files = ResultFiles::deserialize(result).unwrap_or_default();
    let mut left = files.details.iter().flat_map(|details| details.left.iter().chain(details.visible_outside()));
    left.next().is_some() || files.stayed().next().is_some() || files.limit.is_some()
}

/// Whether an attempt was stopped before its time was up, and so has not failed.
pub(crate) fn is_stopped(ctx: &TaskContext, done: &Result<Value, TaskError>) -> bool {
    done.is_err() && ctx.is_cancelled() && !ctx.is_over_own_limit()
}

/// Whether the work directory itself may have changes that the user wants, and that the result lacks.
pub(crate) fn has_unreturned_work(done: &Result<Value, TaskError>) -> bool {
    let Some(result) = done.as_ref().map_or_else(|error| error.result.as_deref(), Some) else { return false };
    let files = ResultFiles::deserialize(result).unwrap_or_default();
    match &files.details {
        Some(details) => !details.left.is_empty() || files.stayed().next().is_some() || files.limit.is_some(),
        None => true,
    }
}

/// Removes work directories that a killed node left behind. Call it at the start of a node, before its first task: two
/// nodes never share a work root.
///
/// # Errors
/// The root cannot be read. Directories that cannot be removed are logged and left.
pub fn sweep_work_root(root: &Path) -> io::Result<()> {
    let entries = match std::fs::read_dir(root) {
        Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(()),
        entries => entries?,
    };
    let is_left = |e: &std::fs::DirEntry| {
        e.file_type().is_ok_and(|t| t.is_dir())
            && [KEPT_DIR, CACHES_DIR, AGENTS_DIR].iter().all(|name| e.file_name() != *name)
    };
    entries.flatten().filter(is_left).for_each(|e| clear(&e.path()));
    Ok(())
}

/// Creates a directory with this name, or else with an unused one. Names may collide with leftovers of an earlier process with the same id.
fn make(root: &Path, mut name: Option<String>, user: Option<TaskUser>) -> io::Result<PathBuf> {
    static NEXT: AtomicU64 = AtomicU64::new(0);
    let mut has_root = false;
    loop {
        let unused = || format!("{}-{}", std::process::id(), NEXT.fetch_add(1, Ordering::Relaxed));
        let path = root.join(name.clone().unwrap_or_else(unused));
        match directory_builder(0o700).create(&path) {
            Err(e) if e.kind() == io::ErrorKind::NotFound && !has_root => {
                // The other user needs to pass through the root, but not to list it.
                let mode = if user.is_some() { 0o711 } else { 0o700 };
                directory_builder(mode).recursive(true).create(root)?;
                has_root = true;
            }
            Err(e) if e.kind() == io::ErrorKind::AlreadyExists => name = None,
            made => return made.map(|()| path),
        }
    }
}

fn clear(path: &Path) {
    // Copes with directories that the program made read-only or nested very deeply.
    if let Err(e) = std::fs::remove_dir(path).or_else(|_| remove_path(path)) {
        tracing::warn!(error = %e, path = %path.display(), "cannot remove a work directory");
    }
}
