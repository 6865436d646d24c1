//! The layout with `--here`, which sends the current directory, the *folder*, to all commands. The *inputs* are the files
//! and directories that the commands run for. Large inputs are left out of the folder, and each is sent only with its own
//! command.

use super::{FileFlags, JobLayout, PlacedInput};
use rc_node_client::describe::template::{FileAccess, PathMention};
use rc_node_tree::{LocalTree, TreeSelection, WalkOptions};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Limits on the number and the total length of the inputs in the folder. Each device fetches these files, and checks
/// them at the end of each command.
const SHARED_FILES_MAX: usize = 1_000;
const SHARED_BYTES_MAX: u64 = 16 << 20;
/// If the inputs exceed these limits, the inputs up to this length may still fit.
const SMALL_BYTES_MAX: u64 = 256 << 10;

/// A file or directory that a command runs for, with its size.
struct SizedInput {
    path: PathBuf,
    files: usize,
    bytes: u64,
}

impl SizedInput {
    /// A directory that cannot be walked counts as too large to share.
    fn measure(path: PathBuf) -> Self {
        if !path.is_dir() {
            let bytes = path.metadata().map_or(0, |metadata| metadata.len());
            return Self { path, files: 1, bytes };
        }

        let mut options = WalkOptions::default();
        options.selection = TreeSelection::Data.into_folder();
        match LocalTree::walk(&path, &options) {
            Ok(tree) => Self { path, files: tree.entries().len(), bytes: tree.file_bytes() },
            Err(_) => Self { path, files: 1, bytes: SHARED_BYTES_MAX + 1 },
        }
    }
}

/// Whether the folder has room for all inputs of up to `bytes_max` each.
fn fit_into_folder(inputs: &[SizedInput], bytes_max: u64) -> bool {
    let shared = inputs.iter().filter(|input| input.bytes <= bytes_max);
    shared.clone().map(|input| input.files).sum::<usize>() <= SHARED_FILES_MAX
        && shared.map(|input| input.bytes).sum::<u64>() <= SHARED_BYTES_MAX
}

/// Sends the directories among a command's inputs by the rules of the folder.
pub(super) fn add_directories(trees: &mut Vec<PlacedInput>, inputs: &[PathBuf]) {
    let directories = inputs.iter().filter(|input| input.is_dir()).map(|dir| PlacedInput {
        outside: None,
        place: dir.clone(),
        source: dir.clone(),
        selection: TreeSelection::Data.into_folder(),
    });
    // They go first, because of several inputs with the same place, `merge_inputs` keeps the first.
    trees.splice(..0, directories);
}

/// The files that the shell of each command opens only with `>>`. If such a file is new, each command returns a file of
/// its own, and only the `>>` shows that these have to be appended to each other.
pub(super) fn shared_logs(mentions: Vec<PathMention>) -> Vec<PathMention> {
    let (mut logs, others): (Vec<_>, Vec<_>) =
        mentions.into_iter().partition(|mention| mention.access == FileAccess::Appends);
    logs.retain(|log| {
        log.is_common && !log.path.starts_with(b"/") && others.iter().all(|other| other.path != log.path)
    });
    logs
}

impl FileFlags {
    /// Leaves the inputs out of the folder at `here` that are too large for all commands to get.
    pub fn share_inputs(&mut self, here: &Path, inputs: BTreeSet<PathBuf>) {
        let sized: Vec<_> = inputs
            .into_iter()
            .filter(|input| input.starts_with(here) && input != here)
            .map(SizedInput::measure)
            .collect();
        // The limit for one input: all inputs are shared if they fit, or else the small ones. `None` if not even those fit.
        let bytes_max = [SHARED_BYTES_MAX, SMALL_BYTES_MAX].into_iter().find(|max| fit_into_folder(&sized, *max));
        let (shared, large): (Vec<_>, Vec<_>) =
            sized.into_iter().partition(|input| bytes_max.is_some_and(|max| input.bytes <= max));

        self.inputs_in_folder =
            shared.iter().filter_map(|input| Some(input.path.strip_prefix(here).ok()?.to_owned())).collect();
        self.hides_inputs = !large.is_empty() && large.len() + shared.len() > 1;
        self.keep_home(large.into_iter().map(|input| input.path));
    }

    /// Leaves these files and directories out of the folder.
    pub fn keep_home(&mut self, paths: impl Iterator<Item = PathBuf>) {
        if let Some(PlacedInput { place, selection: TreeSelection::Folder(left_out), .. }) =
            self.common_trees.first_mut()
        {
            Arc::make_mut(left_out).extend(paths.filter_map(|path| Some(path.strip_prefix(&place).ok()?.to_owned())));
        }
    }
}

impl JobLayout {
    /// Whether the command runs with `--here`.
    pub fn has_folder(&self) -> bool {
        self.trees.first().is_some_and(|tree| tree.selection.is_folder())
    }

    /// Drops the files after `>>` that the folder has from the named files. The command then sees them with their content,
    /// because only a named file after `>>` is emptied on the device.
    pub fn forget_logs(&mut self, is_in_folder: impl Fn(&Path) -> bool) {
        self.named.retain(|named| named.source.is_some() || !is_in_folder(&named.path));
        self.indexes = self.named.iter().enumerate().map(|(index, named)| (named.path.clone(), index)).collect();
    }
}
