//! The layout with `--here`: the folder without the inputs of all commands, and in it those of one command.

use super::{FileFlags, JobLayout, PlacedInput};
use crate::template::{FileAccess, PathMention};
use rc_node_tree::TreeSelection;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Sends the directories among a command's inputs by the rules of the folder.
pub(super) fn add_directories(trees: &mut Vec<PlacedInput>, inputs: &[PathBuf]) {
    let tree = |dir: &PathBuf| PlacedInput {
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
