//! Remembers the directories and data that commands have got, and tells how they have changed since.

use super::entry::ShortHash;
use crate::files::hash_of;
use crate::system::{file_name, path_bytes};
use rc_node_base::file_details::BytePath;
use rc_node_tree::{EntryKind, LocalTree, TreeEntry, WalkOptions};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// The state of a file or a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct ListedState {
    /// Changes with the file, and perhaps without.
    stamp: ShortHash,
    /// Of its content and its mode.
    content: ShortHash,
}

/// A line of a journal with all files of a directory, or with a single file.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct InputVersion {
    /// The digest of the rest, by which entries name it.
    pub(crate) input: ShortHash,
    source: BytePath,
    /// By their paths below it; a single file has an empty one.
    files: Vec<(BytePath, ListedState)>,
}

/// The state of an entry whose content has this hash.
fn state(entry: &TreeEntry, hash: &str) -> Option<ListedState> {
    let (stamp, content) = match &entry.kind {
        EntryKind::File(file) => {
            let stamp = format!("{} {} {:?}", entry.mode, file.blob.bytes, entry.modified_ns);
            (ShortHash::of(stamp.as_bytes()), ShortHash::of(format!("{} {hash}", entry.mode).as_bytes()))
        }
        EntryKind::Symlink(target) => (ShortHash::of(target), ShortHash::of(target)),
        _ => return None,
    };
    Some(ListedState { stamp, content })
}

impl InputVersion {
    fn new(source: &Path, files: Vec<(BytePath, ListedState)>) -> Self {
        let source = BytePath(path_bytes(source));
        Self { input: ShortHash::of(&serde_json::to_vec(&(&source, &files)).unwrap_or_default()), source, files }
    }

    pub(crate) fn of_file(source: &Path, stamp: ShortHash, blob: &str) -> Self {
        Self::new(source, vec![(BytePath::default(), ListedState { stamp, content: ShortHash::of_blob(blob) })])
    }

    /// A directory with these stored entries.
    pub(crate) fn of_directory(source: &Path, entries: &[TreeEntry]) -> Self {
        let listed = |entry: &TreeEntry| {
            let hash = if let EntryKind::File(file) = &entry.kind { file.blob.hash.to_string() } else { String::new() };
            Some((BytePath(entry.path.clone()), state(entry, &hash)?))
        };
        Self::new(source, entries.iter().filter_map(listed).collect())
    }

    /// A file that differs now, and the words for how. Files for which `is_ours` holds do not count.
    pub(super) fn change(self, walk: &WalkOptions, is_ours: impl Fn(&Path) -> bool) -> Option<(PathBuf, &'static str)> {
        let source = PathBuf::from(file_name(self.source.0));
        if let [(BytePath(below), known)] = &self.files[..]
            && below.is_empty()
        {
            let is_same = ShortHash::stamp_at(&source) == Some(known.stamp)
                || hash_of(&source).is_ok_and(|hash| ShortHash::of_blob(&hash) == known.content);
            return (!is_same && !is_ours(&source)).then_some((source, "has changed"));
        }
        let Ok(tree) = LocalTree::walk(&source, walk) else {
            return (!is_ours(&source)).then_some((source, "cannot be read"));
        };
        let mut known: BTreeMap<_, _> = self.files.into_iter().collect();
        let full = |below: &[u8]| source.join(file_name(below.to_vec()));
        for entry in tree.entries() {
            let Some(now) = state(entry, "") else { continue };
            let has_content = |content| {
                let hash = matches!(entry.kind, EntryKind::File(_)).then(|| hash_of(&full(&entry.path)).ok()).flatten();
                hash.and_then(|hash| state(entry, &hash)).is_some_and(|now| now.content == content)
            };
            match known.remove(&BytePath(entry.path.clone())) {
                Some(known) if known.stamp == now.stamp => {}
                _ if is_ours(&full(&entry.path)) => {}
                Some(known) if has_content(known.content) => {}
                Some(_) => return Some((full(&entry.path), "has changed")),
                None => return Some((full(&entry.path), "is new")),
            }
        }
        known.keys().map(|below| full(&below.0)).find(|path| !is_ours(path)).map(|path| (path, "is gone"))
    }
}
