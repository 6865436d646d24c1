//! Remembers the state of a directory or a file, and tells later how it has changed. Reads only the files whose dates
//! differ.

use crate::format::{EntryKind, TreeEntry};
use crate::store::hash_of;
use crate::system;
use crate::walk::{LocalTree, TreeSelection, WalkOptions};
use rc_node_base::file_details::BytePath;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs::Metadata;
use std::path::{Path, PathBuf};

/// The state of a file or a link, as short hashes.
#[derive(Debug, Serialize, Deserialize)]
struct ListedState {
    /// Changes with the file, and perhaps without.
    stamp: String,
    /// The hash of its content; in a directory, also of its mode.
    content: String,
}

/// All files of a directory, or a single file. Journals store it as JSON.
#[derive(Debug, Serialize, Deserialize)]
pub struct InputVersion {
    /// A hash of the rest.
    pub input: String,
    source: BytePath,
    /// `None` for data.
    left_out: Option<Vec<BytePath>>,
    /// It is the folder of `--here`. New files there do not count: they may be the inputs of other commands.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_folder: bool,
    /// By their paths below it; a single file has an empty one.
    files: Vec<(BytePath, ListedState)>,
}

fn short_hash(bytes: impl AsRef<[u8]>) -> String {
    blake3::hash(bytes.as_ref()).to_hex()[..24].to_owned()
}

fn file_stamp(about: &Metadata) -> String {
    short_hash(format!("{} {:?}", about.len(), about.modified().ok()))
}

/// The hash of a regular file's content.
fn content_at(path: &Path) -> Option<String> {
    let file = system::open_regular(&path.canonicalize().ok()?).ok()?;
    Some(hash_of(&file, u64::MAX).ok()?.to_string())
}

/// The state of an entry whose content has this hash.
fn state(entry: &TreeEntry, hash: &str) -> Option<ListedState> {
    let (stamp, content) = match &entry.kind {
        EntryKind::File(file) => (
            short_hash(format!("{} {} {:?}", entry.mode, file.blob.bytes, entry.modified_ns)),
            short_hash(format!("{} {hash}", entry.mode)),
        ),
        EntryKind::Symlink(target) => (short_hash(target), short_hash(target)),
        EntryKind::Directory => return None,
    };
    Some(ListedState { stamp, content })
}

impl InputVersion {
    fn new(source: &Path, selection: &TreeSelection, files: Vec<(BytePath, ListedState)>) -> Self {
        let source = BytePath(system::bytes_of(source));
        let left_out = match selection {
            TreeSelection::Sources(paths) => Some(paths.iter().map(|path| BytePath(system::bytes_of(path))).collect()),
            TreeSelection::Data | TreeSelection::Folder(_) => None::<Vec<_>>,
        };
        let input = short_hash(serde_json::to_vec(&(&source, &left_out, &files)).unwrap_or_default());
        Self { input, source, left_out, is_folder: selection.is_folder(), files }
    }

    /// A file that was `about` when it was stored as this blob.
    #[must_use]
    pub fn of_file(source: &Path, about: &Metadata, blob: &str) -> Self {
        let state = ListedState { stamp: file_stamp(about), content: short_hash(blob) };
        Self::new(source, &TreeSelection::Data, vec![(BytePath::default(), state)])
    }

    /// A directory that was stored with these entries.
    #[must_use]
    pub fn of_directory(source: &Path, selection: &TreeSelection, entries: &[TreeEntry]) -> Self {
        let listed = |entry: &TreeEntry| {
            let hash = entry.file().map(|file| file.blob.hash.to_string()).unwrap_or_default();
            Some((BytePath(entry.path.clone()), state(entry, &hash)?))
        };
        Self::new(source, selection, entries.iter().filter_map(listed).collect())
    }

    /// A file that differs now, and the words for how. Files for which `is_ours` holds do not count. Blocks.
    pub fn change(self, mut walk: WalkOptions, is_ours: impl Fn(&Path) -> bool) -> Option<(PathBuf, &'static str)> {
        let source = system::own_path_of(&self.source.0);
        if let [(BytePath(below), known)] = &self.files[..]
            && below.is_empty()
        {
            let is_same = source.metadata().is_ok_and(|about| file_stamp(&about) == known.stamp)
                || content_at(&source).is_some_and(|hash| short_hash(hash) == known.content);
            return (!is_same && !is_ours(&source)).then_some((source, "has changed"));
        }

        let paths = self.left_out.map(|paths| paths.iter().map(|path| system::path_of(&path.0)).collect());
        walk.selection = paths.map_or(TreeSelection::Data, TreeSelection::Sources);
        if self.is_folder {
            walk.selection = walk.selection.into_folder();
        }

        let Ok(tree) = LocalTree::walk(&source, &walk) else {
            return (!is_ours(&source)).then_some((source, "cannot be read"));
        };

        let mut known: BTreeMap<_, _> = self.files.into_iter().collect();
        let full = |below: &[u8]| source.join(system::path_of(below));
        for entry in tree.entries() {
            let Some(now) = state(entry, "") else { continue };
            let content = || Some(state(entry, &entry.file().and_then(|_| content_at(&full(&entry.path)))?)?.content);
            match known.remove(&BytePath(entry.path.clone())) {
                Some(known) if known.stamp == now.stamp => {}
                None if self.is_folder => {}
                _ if is_ours(&full(&entry.path)) => {}
                Some(known) if content().as_ref() == Some(&known.content) => {}
                Some(_) => return Some((full(&entry.path), "has changed")),
                None => return Some((full(&entry.path), "is new")),
            }
        }

        known.keys().map(|below| full(&below.0)).find(|path| !is_ours(path)).map(|path| (path, "is gone"))
    }
}
