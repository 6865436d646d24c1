//! Copies the directories of `in` into a command's work directory.

use rc_node_handler::TaskContext;
use rc_node_model::task::error::TaskError;
use rc_node_model::task_types::command::InputTree;
use rc_node_tree::{BlobSource, TreeError, TreeFailure, TreeRoot, UnpackOptions, unpack};
use rc_scheduler::BlobHash;
use std::io;
use std::path::PathBuf;

use super::files::{WorkDirSnapshot, not_copied};

/// The blobs that a task reads.
pub(crate) struct TaskBlobs<'a>(pub(crate) &'a TaskContext);

impl BlobSource for TaskBlobs<'_> {
    type Error = TaskError;
    type File = PathBuf;

    async fn file(&self, hash: BlobHash) -> Result<PathBuf, TaskError> {
        if self.0.is_cancelled() { Err(TaskError::stopped()) } else { self.0.blob(hash).await }
    }
}

/// The error of a task whose directory was not copied.
pub(crate) fn not_unpacked(ctx: &TaskContext, failure: TreeFailure<TaskError>) -> TaskError {
    match failure {
        TreeFailure::Blobs(error) => error,
        TreeFailure::Tree(error @ (TreeError::Invalid(_) | TreeError::Limit(_))) => {
            // No other device would do better.
            ctx.set_device_fault(None);
            TaskError::invalid(error.to_string())
        }
        TreeFailure::Tree(error) => {
            let kind = if let TreeError::Write { source, .. } = &error { source.kind() } else { io::ErrorKind::Other };
            not_copied(io::Error::new(kind, error))
        }
    }
}

/// Copies directories, the deepest first. Files that are there already stay.
pub(crate) async fn copy_trees(
    ctx: &TaskContext,
    trees: &[InputTree],
    mut inputs: WorkDirSnapshot,
) -> Result<WorkDirSnapshot, TaskError> {
    let source = TaskBlobs(ctx);
    // All places are made first, so that no link of a directory can be on the way to one.
    for tree in trees {
        inputs.make_directories(&tree.path, None).map_err(not_copied)?;
    }

    for InputTree { path, root } in trees {
        let bytes = TreeRoot::fetch(&source, *root).await.map_err(|failure| not_unpacked(ctx, failure))?.disk_bytes();
        inputs.make_room_for(ctx, bytes)?;
        let mut options = UnpackOptions::default();
        options.owner = inputs.user.map(|user| (user.uid, user.gid));
        options.keeps_top = path.as_os_str().is_empty();
        let dir = inputs.dirs.work.join(path);
        unpack(&source, *root, &dir, options).await.map_err(|failure| not_unpacked(ctx, failure))?;
    }

    let note = move || inputs.note_trees().map(|()| inputs);
    tokio::task::spawn_blocking(note).await.map_err(io::Error::other).flatten().map_err(not_copied)
}
