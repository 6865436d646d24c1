//! Looks up the files inside the directories that were sent with a command.

use crate::LocalNode;
use crate::describe::{NO_HASH, SentFile};
use crate::stored::NodeBlobs;
use crate::system;
use crate::system::hash_of;
use rc_node_base::file_details::{BytePath, FileDetails};
use rc_node_tree::{EntryKind, TreeEntry, find_paths};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

/// The path of a directory on the device, with a slash at its end; empty for the work directory.
fn prefix_of(directory: &SentFile) -> Vec<u8> {
    if directory.name.0 == b"." { Vec::new() } else { [&directory.name.0[..], b"/"].concat() }
}

/// Looks up the files and subdirectories with these names in the directories among `sent`. A directory that is no
/// longer stored yields nothing. Its local files then count as not sent, and get backups before results replace them.
///
/// A symbolic link gets the hash of the file that the local link below `dir` leads to, unless the local link has
/// another target by now.
pub(crate) async fn sent_in_trees(
    node: &LocalNode,
    sent: &[SentFile],
    names: &BTreeSet<BytePath>,
    dir: &Path,
) -> BTreeMap<BytePath, SentFile> {
    let mut found = BTreeMap::new();
    if names.is_empty() {
        return found;
    }

    let mut trees: Vec<_> = sent.iter().filter(|file| file.tree_bytes.is_some()).collect();
    // If two directories contain one path, the entry of the deeper directory wins, as on the device. So that
    // directory comes last, and overwrites the earlier entry in `found`.
    trees.sort_by_key(|tree| prefix_of(tree).len());

    for tree in trees {
        let Ok(root) = tree.blob.parse() else { continue };
        let prefix = prefix_of(tree);
        let paths = names.iter().filter_map(|name| name.0.strip_prefix(&prefix[..])).collect();
        let entries = find_paths(&NodeBlobs(node), root, paths).await;
        for entry in entries.unwrap_or_default() {
            let name = BytePath([&prefix[..], &entry.path].concat());
            found.insert(name.clone(), sent_file(name, entry, dir));
        }
    }
    found
}

/// Describes an entry of a directory that has the path `name` on the device.
fn sent_file(name: BytePath, entry: TreeEntry, dir: &Path) -> SentFile {
    let (blob, mode) = match entry.kind {
        EntryKind::File(content) => (content.blob.hash.to_string(), Some(entry.mode)),
        EntryKind::Symlink(target) => {
            let link = dir.join(system::file_name(name.0.clone()));
            let has_same_target = fs::read_link(&link).ok() == Some(PathBuf::from(system::file_name(target)));
            let hash = if has_same_target && link.is_file() { hash_of(&link).ok() } else { None };
            (hash.unwrap_or_else(|| NO_HASH.to_owned()), None)
        }
        _ => (NO_HASH.to_owned(), Some(entry.mode)),
    };

    let details = FileDetails { mode, modified_ns: entry.modified_ns, ..FileDetails::default() };
    let executable = mode.is_some_and(|mode| mode & 0o100 != 0);
    SentFile { name, blob, executable, details, tree_bytes: None, has_twin: false }
}
