//! Looks up the files that went with a command inside its directories.

use crate::LocalNode;
use crate::describe::{NO_HASH, SentFile};
use crate::stored::NodeBlobs;
use crate::system;
use crate::system::hash_of;
use rc_node_base::file_details::{BytePath, FileDetails};
use rc_node_tree::{EntryKind, find_paths};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

/// The path of a directory on the device with a slash; nothing for the work directory.
fn prefix_of(directory: &SentFile) -> Vec<u8> {
    if directory.name.0 == b"." { Vec::new() } else { [&directory.name.0[..], b"/"].concat() }
}

/// The files and subdirectories with these names that were in the directories among `sent`. A directory that is not stored any more has
/// none, so the files here count as unseen and are kept aside.
///
/// A symbolic link counts as the file that it leads to here, below `dir`, unless it has another target by now.
pub(crate) async fn sent_in_trees(
    node: &LocalNode,
    sent: &[SentFile],
    names: &BTreeSet<BytePath>,
    dir: &Path,
) -> BTreeMap<BytePath, SentFile> {
    let mut trees: Vec<_> = sent.iter().filter(|file| file.tree_bytes.is_some() && !names.is_empty()).collect();
    // The deeper directory wins, as on the device.
    trees.sort_by_key(|tree| prefix_of(tree).len());
    let mut found = BTreeMap::new();
    for tree in trees {
        let (Ok(root), prefix) = (tree.blob.parse(), prefix_of(tree)) else { continue };
        let name_of = |path: &[u8]| BytePath([&prefix[..], path].concat());
        let paths = names.iter().filter_map(|name| name.0.strip_prefix(&prefix[..])).collect();
        let entries = find_paths(&NodeBlobs(node), root, paths).await;
        for entry in entries.unwrap_or_default() {
            let name = name_of(&entry.path);
            let (blob, mode) = match entry.kind {
                EntryKind::File(content) => (content.blob.hash.to_string(), Some(entry.mode)),
                EntryKind::Symlink(target) => {
                    let here = dir.join(system::file_name(name.0.clone()));
                    let is_same = fs::read_link(&here).ok() == Some(PathBuf::from(system::file_name(target)));
                    let hash = (is_same && here.is_file()).then(|| hash_of(&here).ok()).flatten();
                    (hash.unwrap_or_else(|| NO_HASH.to_owned()), None)
                }
                _ => (NO_HASH.to_owned(), Some(entry.mode)),
            };

            let details = FileDetails { mode, modified_ns: entry.modified_ns, ..FileDetails::default() };
            let executable = mode.is_some_and(|mode| mode & 0o100 != 0);
            found.insert(name.clone(), SentFile { name, blob, executable, details, tree_bytes: None });
        }
    }
    found
}
