//! The layout with `--here`: the folder without the large inputs of all commands, and in it those of one command.

use super::{FileFlags, JobLayout, PlacedInput};
use rc_node_client::describe::template::{FileAccess, PathMention};
use rc_node_tree::{LocalTree, TreeSelection, WalkOptions};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Most inputs that the folder has, and their length. Each device fetches them, and each command's end looks at them.
const SHARED_FILES_MAX: usize = 1_000;
const SHARED_BYTES_MAX: u64 = 16 << 20;
/// If all inputs are too much, those up to this length may still fit.
const SMALL_BYTES_MAX: u64 = 256 << 10;

/// The number of files of an input, and their length.
fn size_of(input: &Path) -> (usize, u64) {
    if !input.is_dir() {
        return (1, input.metadata().map_or(0, |file| file.len()));
    }
    let mut options = WalkOptions::default();
    options.selection = TreeSelection::Data.into_folder();
    LocalTree::walk(input, &options).map_or((1, SHARED_BYTES_MAX + 1), |tree| (tree.entries().len(), tree.file_bytes()))
}

/// Sends the directories among a command's inputs by the rules of the folder.
pub(super) fn add_directories(trees: &mut Vec<PlacedInput>, inputs: &[PathBuf]) {
    let tree = |dir: &PathBuf| PlacedInput {
        outside: None,
        place: dir.clone(),
        source: dir.clone(),
        selection: TreeSelection::Data.into_folder(),
    };
    trees.splice(..0, inputs.iter().filter(|input| input.is_dir()).map(tree));
}

/// The files that the shell of each command opens only with `>>`. If such a file is new, nothing else tells that the
/// commands add to it.
pub(super) fn shared_logs(mentions: Vec<PathMention>) -> Vec<PathMention> {
    let (mut logs, others): (Vec<_>, Vec<_>) = mentions.into_iter().partition(|it| it.access == FileAccess::Appends);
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
            .map(|input| (size_of(&input), input))
            .collect();
        let fits = |bytes_max: &u64| {
            let sizes = sized.iter().map(|(size, _)| size).filter(|(_, bytes)| bytes <= bytes_max);
            sizes.clone().map(|size| size.0).sum::<usize>() <= SHARED_FILES_MAX
                && sizes.map(|size| size.1).sum::<u64>() <= SHARED_BYTES_MAX
        };
        let bytes_max = [SHARED_BYTES_MAX, SMALL_BYTES_MAX].into_iter().find(fits);

        let (shared, large): (Vec<_>, Vec<_>) =
            sized.into_iter().partition(|((_, bytes), _)| Some(*bytes) <= bytes_max);
        self.inputs_in_folder =
            shared.iter().filter_map(|(_, input)| Some(input.strip_prefix(here).ok()?.to_owned())).collect();
        self.hides_inputs = !large.is_empty() && large.len() + shared.len() > 1;
        self.keep_home(large.into_iter().map(|(_, input)| input));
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

    /// Lets the command see the files after `>>` that the folder has.
    pub fn forget_logs(&mut self, is_in_folder: impl Fn(&Path) -> bool) {
        self.named.retain(|named| named.source.is_some() || !is_in_folder(&named.path));
        self.indexes = self.named.iter().enumerate().map(|(at, named)| (named.path.clone(), at)).collect();
    }
}
