//! Creates a private work directory for each command and removes it afterwards, unless the command has failed.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

use super::super::removal::remove_path;
use super::system::{directory_builder, hand_over};
use rc_node_model::command_result::KEPT_FIELD;
use rc_node_model::handler::TaskContext;
use rc_node_model::task_error::{ErrorClass, TaskError};
use rc_node_sandbox::TaskUser;
use rc_node_workdirs::{KEPT_DIR, KeptDirs};
use serde_json::Value;

impl super::CommandHandler {
    /// Keeps the work directories of failed commands in this store.
    #[must_use]
    #[doc(hidden)]
    pub fn with_kept_dirs(mut self, kept: KeptDirs) -> Self {
        self.kept = kept;
        self
    }
}

/// A directory that only its owner can enter. Dropping it removes it too, which covers tasks that are aborted.
#[derive(Debug)]
pub(super) struct WorkDir {
    path: Option<PathBuf>,
}

impl WorkDir {
    /// Creates a new directory below `root`. If commands run as another user, it belongs to that user.
    pub(super) async fn create(root: &Path, user: Option<TaskUser>) -> Result<Self, TaskError> {
        let root = root.to_owned();
        let made = tokio::task::spawn_blocking(move || make(&root, user)).await.map_err(io::Error::other);
        let path = made.flatten().map_err(|e| {
            TaskError::new(
                ErrorClass::ResourceExhausted,
                format!("cannot create a work directory for the command: {e}"),
            )
        })?;
        Ok(Self { path: Some(path) })
    }

    pub(super) fn path(&self) -> &Path {
        self.path.as_deref().unwrap_or(Path::new("/nonexistent"))
    }

    /// Passes the directory of a command that has failed to `kept`, and notes that in its result. Removes any other.
    pub(super) async fn keep_or_remove(
        self,
        ctx: &TaskContext,
        kept: Option<&KeptDirs>,
        mut done: Result<Value, TaskError>,
    ) -> Result<Value, TaskError> {
        // An attempt that is stopped has failed only if its time was up.
        let has_failed = !ctx.is_cancelled() || ctx.is_over_own_limit();
        if let Err(TaskError { result: Some(result), .. }) = &mut done
            && let (Some(kept), Ok(task)) = (kept.filter(|_| has_failed).cloned(), ctx.task().parse())
        {
            // The thread owns the directory, so that it is not removed while it is being kept.
            let keep = move || {
                let mut dir = self;
                let is_kept = kept.keep(task, dir.path());
                dir.path.take_if(|_| is_kept).is_some()
            };
            if tokio::task::spawn_blocking(keep).await.unwrap_or(false) {
                result[KEPT_FIELD] = true.into();
            }
        } else {
            self.remove().await;
        }
        done
    }

    /// Removes the directory and everything in it, without following symbolic links.
    pub(super) async fn remove(mut self) {
        if let Some(path) = self.path.take() {
            // A failed join means that the runtime is shutting down. The next start removes the directory
            // (`sweep_work_root`).
            let _ = tokio::task::spawn_blocking(move || clear(&path)).await;
        }
    }
}

impl Drop for WorkDir {
    fn drop(&mut self) {
        if let Some(path) = self.path.take() {
            clear(&path);
        }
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
    let is_left = |e: &std::fs::DirEntry| e.file_type().is_ok_and(|t| t.is_dir()) && e.file_name() != KEPT_DIR;
    entries.flatten().filter(is_left).for_each(|e| clear(&e.path()));
    Ok(())
}

/// Creates a directory with an unused name. Names may collide with leftovers of an earlier process with the same id.
fn make(root: &Path, user: Option<TaskUser>) -> io::Result<PathBuf> {
    static NEXT: AtomicU64 = AtomicU64::new(0);
    let mut has_root = false;
    loop {
        let path = root.join(format!("{}-{}", std::process::id(), NEXT.fetch_add(1, Ordering::Relaxed)));
        match directory_builder(0o700).create(&path) {
            Err(e) if e.kind() == io::ErrorKind::NotFound && !has_root => {
                // The other user needs to pass through the root, but not to list it.
                let mode = if user.is_some() { 0o711 } else { 0o700 };
                directory_builder(mode).recursive(true).create(root)?;
                has_root = true;
            }
            Err(e) if e.kind() == io::ErrorKind::AlreadyExists => {}
            made => {
                made?;
                hand_over(&path, user)?;
                return Ok(path);
            }
        }
    }
}

fn clear(path: &Path) {
    // Copes with directories that the program made read-only or nested very deeply.
    if let Err(e) = std::fs::remove_dir(path).or_else(|_| remove_path(path)) {
        tracing::warn!(error = %e, path = %path.display(), "cannot remove a work directory");
    }
}
