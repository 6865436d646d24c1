//! Finds paths that are spelled differently and name one file: through a link, or on a disk that ignores case, the form of
//! accents or a dot at the end.

use rc_node_base::disks::disk_names::{self, DiskNames};
use std::collections::HashMap;
use std::path::{Path, PathBuf};

/// The canonical paths of existing files, grouped by their folded spelling. Folding removes the differences that a disk
/// may ignore, so all aliases of a path are in one group.
#[derive(Debug, Default)]
pub struct PathAliases(HashMap<Vec<String>, Vec<PathBuf>>);

fn folded(path: &Path) -> Vec<String> {
    path.iter().map(disk_names::folded).collect()
}

/// Resolves the links in a path, except in its last component.
fn with_canonical_parent(path: &Path) -> Option<PathBuf> {
    let name = path.file_name()?;
    Some(path.parent()?.canonicalize().ok()?.join(name))
}

/// Whether the disk takes two paths with the same folded spelling for the same file.
fn are_aliases(names: &mut DiskNames, one: &Path, other: &Path) -> bool {
    // Each component is spelled the same, or the disk finds it although its directory lists another spelling.
    one.ancestors().zip(other.ancestors()).all(|(one, other)| {
        one.file_name() == other.file_name() || names.is_other_spelling(one) || names.is_other_spelling(other)
    })
}

impl PathAliases {
    /// Indexes these files, and skips any that do not exist.
    pub fn new(files: impl Iterator<Item = PathBuf>) -> Self {
        let mut all = Self::default();
        for real in files.flat_map(|file| file.canonicalize()) {
            all.0.entry(folded(&real)).or_default().push(real);
        }
        all
    }

    /// Whether removing a path would remove one of the files.
    pub fn contains(&self, path: &Path) -> bool {
        let Some(real) = with_canonical_parent(path) else { return false };
        let Some(candidates) = self.0.get(&folded(&real)) else { return false };

        let mut names = DiskNames::default();
        candidates.iter().any(|candidate| are_aliases(&mut names, &real, candidate))
    }
}
