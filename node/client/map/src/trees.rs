//! The directories that went with one command, and what it has seen in them.

use crate::deliver::GivenFile;
use crate::inputs::StoredInput;
use crate::layout::NamedFile;
use crate::system::path_bytes;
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

/// The stored inputs of a command.
#[derive(Debug, Default)]
pub(crate) struct JobInputs {
    /// The directories of `--in`, each with the path here that its copy stands for.
    pub(crate) trees: Vec<(PathBuf, Rc<StoredInput>)>,
    /// The files and directories of `--data`.
    pub(crate) data: Vec<Rc<StoredInput>>,
    /// The files of directories that were removed before the command began.
    pub(crate) hidden: Vec<PathBuf>,
}

impl JobInputs {
    pub(crate) fn all(&self) -> impl Iterator<Item = &StoredInput> {
        self.trees.iter().map(|(_, stored)| stored).chain(&self.data).map(Rc::as_ref)
    }

    /// The links and the preference of the folder of `--here`.
    pub(crate) fn folder_hints(&self) -> FolderHints {
        self.trees.first().map(|(_, folder)| folder.hints.clone()).unwrap_or_default()
    }

    /// The entry that the command finds at a path, and the path of its directory, if that is the one here.
    fn find(&self, path: &Path) -> Option<(&TreeEntry, Option<&Path>)> {
        let found = self.trees.iter().filter_map(|(place, tree)| {
            let entry = tree.listed.get(path.strip_prefix(place).ok()?)?;
            Some((place, entry, Some(place.as_path()).filter(|place| *place == tree.source)))
        });
        // The deeper directory wins, as on the device.
        found.max_by_key(|(place, ..)| place.as_os_str().len()).map(|(_, entry, own)| (entry, own))
    }

    /// Whether a directory has brought a file or a link to this path.
    pub(crate) fn has_file(&self, path: &Path) -> bool {
        self.find(path).is_some_and(|(entry, _)| entry.kind != EntryKind::Directory)
    }

    /// Whether the directory here at this path went along.
    pub(crate) fn has_directory(&self, path: &Path) -> bool {
        self.find(path).is_some_and(|(entry, own)| entry.kind == EntryKind::Directory && own.is_some())
    }

    /// The directory here that went along with this file.
    pub(crate) fn tree_of(&self, path: &Path) -> Option<&Path> {
        self.find(path)?.1
    }

    /// Whether a result is a file of a directory as it was sent. It comes back if another name of it was removed, and
    /// writing it would undo the result that has this other name.
    pub(crate) fn is_as_sent(&self, arrival: &FetchedFile) -> bool {
        self.find(&arrival.path).is_some_and(|(entry, own)| {
            let has_content =
                matches!(&entry.kind, EntryKind::File(file) if file.blob.hash.to_string() == arrival.content.blob);
            let attributes = (Some(entry.mode | 0o400), entry.modified_ns.map(from_nanoseconds));
            has_content
                && own.is_some()
                && !arrival.is_replaced
                && (arrival.attributes.mode, arrival.attributes.modified) == attributes
        })
    }

    /// The files here at these paths that went along in a directory.
    pub(crate) fn given(&self, work: &MapContext, paths: impl Iterator<Item = PathBuf>) -> HashMap<PathBuf, GivenFile> {
        paths.filter_map(|path| Some((path.clone(), self.given_at(work, path)?))).collect()
    }

    pub(crate) fn given_at(&self, work: &MapContext, path: PathBuf) -> Option<GivenFile> {
        let (entry, _) = self.find(&path).filter(|(_, own)| own.is_some())?;
        let now = work.snapshot(&path);
        let (blob, is_as_sent, mode) = match &entry.kind {
            EntryKind::File(content) => {
                let blob = content.blob.hash.to_string();
                let stamp =
                    entry.modified_ns.map(|date| ShortHash::future_stamp(content.blob.bytes, from_nanoseconds(date)));
                // Dates move too slowly to tell whether another command has written it since.
                let writer =
                    work.journal.borrow().owner(ShortHash::of_path(&path)).filter(|owner| Some(owner.stamp) == stamp);
                let is_same = now.0 == stamp && writer.is_none_or(|owner| owner.content == ShortHash::of_blob(&blob));
                (blob, is_same, Some(entry.mode))
            }
            EntryKind::Symlink(target) => {
                (NO_HASH.to_owned(), path.read_link().is_ok_and(|here| path_bytes(&here) == *target), None)
            }
            _ => return None,
        };

        let details = FileDetails { mode, linked: mode.is_none(), ..FileDetails::default() };
        let executable = mode.is_some_and(|mode| mode & 0o100 != 0);
        let sent = SentFile { name: BytePath(path_bytes(&path)), blob, executable, details, tree_bytes: None };
        // No file has this state.
        let before = if is_as_sent { now } else { (Some(ShortHash::default()), None) };
        let named = NamedFile { path, source: None, access: FileAccess::Any, is_common: true };
        Some(GivenFile { named, before, sent: Some(sent), is_packed: false })
    }
}
