//! The directories that were sent with one command, and the files that the command has seen in them.

use crate::deliver::GivenFile;
use crate::inputs::StoredInput;
use crate::layout::NamedFile;
use crate::system::path_bytes;
use crate::uploads::FileSnapshot;
use crate::work::MapContext;
use rc_node_base::file_details::{BytePath, FileDetails, FolderHints, from_nanoseconds};
use rc_node_client::ShortHash;
use rc_node_client::deliver::FetchedFile;
use rc_node_client::describe::template::FileAccess;
use rc_node_client::describe::{NO_HASH, SentFile};
use rc_node_tree::{EntryKind, TreeEntry};
use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::rc::Rc;

/// A directory of `--in`.
#[derive(Debug)]
pub(crate) struct PlacedTree {
    /// The local path at which the command finds the directory.
    pub(crate) place: PathBuf,
    pub(crate) stored: Rc<StoredInput>,
}

/// An entry that the command finds in one of its directories.
struct FoundEntry<'a> {
    entry: &'a TreeEntry,
    /// The path of that directory. `None` if the directory was sent from another path.
    local_tree: Option<&'a Path>,
}

/// The stored inputs of a command.
#[derive(Debug, Default)]
pub(crate) struct JobInputs {
    /// The directories of `--in`.
    pub(crate) trees: Vec<PlacedTree>,
    /// The files and directories of `--data`.
    pub(crate) data: Vec<Rc<StoredInput>>,
    /// The files inside these directories that were removed on the device before the command began.
    pub(crate) hidden: Vec<PathBuf>,
}

impl JobInputs {
    pub(crate) fn all(&self) -> impl Iterator<Item = &StoredInput> {
        self.trees.iter().map(|tree| &tree.stored).chain(&self.data).map(Rc::as_ref)
    }

    /// The links and the preference of the folder of `--here`.
    pub(crate) fn folder_hints(&self) -> FolderHints {
        self.trees.first().map(|folder| folder.stored.hints.clone()).unwrap_or_default()
    }

    /// The entry that the command finds at a path.
    fn find(&self, path: &Path) -> Option<FoundEntry<'_>> {
        let candidates = self
            .trees
            .iter()
            .filter_map(|tree| Some((tree, tree.stored.listed.get(path.strip_prefix(&tree.place).ok()?)?)));
        // The deeper directory wins, as on the device.
        let (tree, entry) = candidates.max_by_key(|(tree, _)| tree.place.as_os_str().len())?;
        Some(FoundEntry { entry, local_tree: (tree.place == tree.stored.source).then_some(&tree.place) })
    }

    /// Whether a sent directory has a file or a link at this path.
    pub(crate) fn has_file(&self, path: &Path) -> bool {
        self.find(path).is_some_and(|found| found.entry.kind != EntryKind::Directory)
    }

    /// Whether the local directory at this path was sent.
    pub(crate) fn has_directory(&self, path: &Path) -> bool {
        self.find(path).is_some_and(|found| found.entry.kind == EntryKind::Directory && found.local_tree.is_some())
    }

    /// The local directory inside which this file was sent.
    pub(crate) fn tree_of(&self, path: &Path) -> Option<&Path> {
        self.find(path)?.local_tree
    }

    /// Whether a result is an unchanged file of a sent directory. A device returns such a file if the command has removed
    /// or replaced another hard link to it. It must not be written, because that would undo the result at the other link.
    pub(crate) fn is_as_sent(&self, arrival: &FetchedFile) -> bool {
        let Some(FoundEntry { entry, local_tree: Some(_) }) = self.find(&arrival.path) else { return false };
        let EntryKind::File(file) = &entry.kind else { return false };

        file.blob.hash.to_string() == arrival.content.blob
            && !arrival.is_replaced
            // The device makes each file readable for its owner.
            && arrival.attributes.mode == Some(entry.mode | 0o400)
            && arrival.attributes.modified == entry.modified_ns.map(from_nanoseconds)
    }

    /// The local files at these paths that were sent inside a directory.
    pub(crate) fn given(&self, work: &MapContext, paths: impl Iterator<Item = PathBuf>) -> HashMap<PathBuf, GivenFile> {
        paths.filter_map(|path| Some((path.clone(), self.given_at(work, path)?))).collect()
    }

    /// Describes a file or link of a sent local directory as if the command had named it, so that its result is checked
    /// in the same way.
    pub(crate) fn given_at(&self, work: &MapContext, path: PathBuf) -> Option<GivenFile> {
        let entry = self.find(&path).filter(|found| found.local_tree.is_some())?.entry;
        let now = work.snapshot(&path);
        let (blob, is_as_sent, mode) = match &entry.kind {
            EntryKind::File(content) => {
                let blob = content.blob.hash.to_string();
                let stamp =
                    entry.modified_ns.map(|date| ShortHash::future_stamp(content.blob.bytes, from_nanoseconds(date)));
                // Timestamps are too coarse to tell whether another command has written the file since.
                let writer =
                    work.journal.borrow().owner(ShortHash::of_path(&path)).filter(|owner| Some(owner.stamp) == stamp);
                let is_same =
                    now.stamp == stamp && writer.is_none_or(|owner| owner.content == ShortHash::of_blob(&blob));
                (blob, is_same, Some(entry.mode))
            }
            EntryKind::Symlink(target) => {
                (NO_HASH.to_owned(), path.read_link().is_ok_and(|local| path_bytes(&local) == *target), None)
            }
            _ => return None,
        };

        // Only a link has no mode.
        let details = FileDetails { mode, linked: mode.is_none(), ..FileDetails::default() };
        let executable = mode.is_some_and(|mode| mode & 0o100 != 0);
        let name = BytePath(path_bytes(&path));
        let sent = SentFile { name, blob, executable, details, tree_bytes: None, has_twin: false };

        // No file has the default stamp, so a file that differs from the sent copy always counts as changed.
        let before = if is_as_sent { now } else { FileSnapshot { stamp: Some(ShortHash::default()), writer: None } };
        let named = NamedFile { path, source: None, access: FileAccess::Any, is_common: true };
        Some(GivenFile { named, before, sent: Some(sent), is_packed: false })
    }
}
