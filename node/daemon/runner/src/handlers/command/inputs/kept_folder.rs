//! Starts a service or a run of a schedule in the folder that it keeps in its volume. Its other inputs stay in the work
//! directory, and the folder has links to them.

use std::path::{Path, PathBuf};

use rc_node_handler::{OutputStream, TaskContext};
use rc_node_model::task::error::{ErrorClass, TaskError};
use rc_node_model::task_types::command::CheckedCommand;
use rc_node_tree::kept::{FETCHED_FILE, FILES_DIR, FolderUpdate, named, provide_home, provide_links, read_json};
use rc_node_tree::{TreeError, TreeFailure};
use rc_scheduler::BlobHash;

use super::files::WorkDirSnapshot;
use super::trees::TaskBlobs;

/// The folder as the user has sent it.
pub(crate) struct KeptFolder {
    pub(crate) root: BlobHash,
    volume: String,
    other_inputs: Vec<PathBuf>,
    /// The files among them that the home directory has, too.
    secrets: Vec<PathBuf>,
}

impl KeptFolder {
    /// Takes the folder out of the inputs of a command that keeps it, and has the command start in its volume.
    pub(crate) fn take(payload: &mut CheckedCommand) -> Option<Self> {
        let volume = payload.volume.as_ref().filter(|volume| volume.dir == Path::new(FILES_DIR))?;
        let tree = payload.folder.as_mut()?.tree.take()?;
        payload.input_trees.retain(|other| *other != tree);
        payload.cwd = Some([volume.dir.clone()].into_iter().chain(payload.cwd.take()).collect());

        let other_inputs = (payload.input_files.iter().map(|file| &file.path))
            .chain(payload.input_trees.iter().map(|tree| &tree.path))
            .chain(payload.data.iter().map(|data| &data.path).filter(|path| !path.has_root()))
            .chain(payload.caches.iter().map(|cache| &cache.dir))
            .filter(|path| *path != Path::new(FETCHED_FILE));
        let secrets = payload.secrets.iter().filter_map(|secret| secret.file.clone()).collect();
        Some(Self {
            root: tree.root,
            volume: volume.name.clone(),
            other_inputs: other_inputs.cloned().collect(),
            secrets,
        })
    }

    /// Brings the user's changes into the volume at `dir`. The command sees its work directory as `work_seen`.
    #[cfg_attr(windows, expect(dead_code, reason = "Windows has no volumes"))]
    pub(crate) async fn update(
        self,
        ctx: &TaskContext,
        inputs: &WorkDirSnapshot,
        dir: PathBuf,
        work_seen: PathBuf,
    ) -> Result<(), TaskError> {
        let Self { root, volume, other_inputs, secrets } = self;
        let failed = |error: TreeError| {
            TaskError::new(ErrorClass::ResourceExhausted, format!("cannot update the volume {volume}: {error}"))
        };
        let owner = inputs.user.map(|user| (user.uid, user.gid));
        let fetched = read_json(&inputs.dirs.work.join(FETCHED_FILE)).map_err(failed)?.unwrap_or_default();

        let mut update = match FolderUpdate::apply(&TaskBlobs(ctx), root, &dir, fetched, owner).await {
            Ok(update) => update,
            Err(TreeFailure::Blobs(error)) => return Err(error),
            Err(TreeFailure::Tree(error)) => return Err(failed(error)),
        };
        if !update.conflicts.is_empty() {
            ctx.set_device_fault(None);
            return Err(TaskError::task(format!(
                "both you and the program have changed {}; fetch its files with `rc-node volume get {volume}`, and add it again",
                named(&update.conflicts)
            )));
        }

        let link = move || {
            provide_home(&dir, &work_seen, &secrets, owner)?;
            provide_links(&dir, &work_seen, other_inputs, owner)
        };
        let linked = tokio::task::spawn_blocking(link).await;
        update.spared.extend(linked.map_err(|_| TaskError::stopped())?.map_err(failed)?);
        if !update.spared.is_empty() {
            let notice = format!("rc-node: the directory keeps its own {}\n", named(&update.spared));
            ctx.output(OutputStream::Stderr, notice.as_bytes());
        }
        Ok(())
    }
}
