//! Keeps builds in a folder of `--here` incremental. The device keeps `~/.cache`, and its own version of the caches that
//! the submitter has left out, such as Cargo's `target`.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use rc_node_base::file_details::to_nanoseconds;
use rc_node_model::task_types::command::path_below;
use rc_node_sandbox::TASK_DIRS;
use rc_node_sandbox::directory::{FileKind, FileStatus};
use rc_node_workdirs::{CacheTurn, KeptDirs};
use serde::{Deserialize, Serialize};

use crate::handlers::command::confinement::home::TaskDirs;
use crate::handlers::command::inputs::files::WorkDirSnapshot;

/// Most directories of one folder that are kept besides `~/.cache`.
const LEFT_OUT_MAX: usize = 8;

/// The dates of the last run, in nanoseconds since 1970.
#[derive(Serialize, Deserialize)]
struct RunDates {
    ended: i64,
    /// The dates of all files of the folder by then.
    files: BTreeSet<i64>,
}

impl RunDates {
    /// Whether an input has changed since, but looks older than what the run has built from it.
    fn hides_edit(&self, date: i64) -> bool {
        date <= self.ended && !self.files.contains(&date)
    }

    fn add(&mut self, path: &Path) {
        let Ok(status) = FileStatus::at(path) else { return };
        if status.kind == FileKind::Directory {
            fs::read_dir(path).into_iter().flatten().flatten().for_each(|entry| self.add(&entry.path()));
        } else {
            self.files.insert(status.modified_ns);
        }
    }
}

/// The kept directories of one command, each with its path below the top of the command's directories.
#[derive(Default)]
pub(crate) struct FolderState {
    turns: Vec<(CacheTurn, PathBuf)>,
}

impl FolderState {
    /// Moves the directories in. A command goes without those that another one has. Blocks.
    pub(crate) fn place(key: &str, kept: &KeptDirs, inputs: &WorkDirSnapshot) -> Self {
        let mut state = Self::default();
        let Some(folder) = &inputs.folder else { return state };
        let sources = inputs
            .files
            .iter()
            .filter(|(path, it)| it.mark.kind == FileKind::Regular && folder.withholds(path).is_none());
        let dates = sources.map(|(_, file)| file.mark.modified_ns);

        let [work, home, _] = TASK_DIRS.map(Path::new);
        let left_out = folder.origin.left_out.iter().filter_map(|dir| path_below(dir.as_os_str().as_encoded_bytes()));
        let left_out = left_out.take(LEFT_OUT_MAX).map(|dir| work.join(folder.dir()).join(dir));
        for path in
            left_out.chain([home.join(".cache")]).filter(|path| FileStatus::at(&inputs.dirs.top.join(path)).is_err())
        {
            let name = blake3::hash(format!("{key}\0{}", path.display()).as_bytes()).to_hex();
            let Some(mut turn) = kept.caches().free_turn(&name[..32]) else { continue };
            let last = fs::read(turn.side_file()).ok().and_then(|json| serde_json::from_slice::<RunDates>(&json).ok());
            // The caches in the home directory go by content.
            if path.starts_with(work) && last.is_none_or(|last| dates.clone().any(|date| last.hides_edit(date))) {
                turn.discard();
            }
            if turn.move_in(&inputs.dirs.top, &path).is_ok() {
                state.turns.push((turn, path));
            }
        }
        state
    }

    /// Takes the directories out after the command's end. Blocks.
    pub(crate) fn keep(self, dirs: &TaskDirs) {
        let side_files: Vec<_> = self
            .turns
            .iter()
            .filter(|(_, path)| path.starts_with(TASK_DIRS[0]))
            .map(|(turn, _)| turn.side_file())
            .collect();
        self.turns.into_iter().for_each(|(turn, path)| turn.keep(&dirs.top, &path));
        if side_files.is_empty() {
            return;
        }

        let mut dates = RunDates { ended: to_nanoseconds(SystemTime::now()).unwrap_or(0), files: BTreeSet::new() };
        dates.add(&dirs.work);
        // Without the file, the next command discards the directory.
        let json = serde_json::to_vec(&dates).unwrap_or_default();
        side_files.iter().for_each(|file| drop(fs::write(file, &json)));
    }
}
