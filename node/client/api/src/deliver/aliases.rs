//! Finds paths that are spelled differently and name one file: through a link, or on a disk that ignores case, the form of
//! accents or a dot at the end.

use rc_node_base::disk_names::{self, DiskNames};
use std::collections::HashMap;
use std::path::{Path, PathBuf};

/// Existing files without the links in their paths, by the spelling that all their names could have in common.
#[derive(Debug, Default)]
pub struct PathAliases(HashMap<Vec<String>, Vec<PathBuf>>);

fn folded(path: &Path) -> Vec<String> {
    path.iter().map(disk_names::folded).collect()
}

impl PathAliases {
    /// Looks at these files.
    pub fn new(files: impl Iterator<Item = PathBuf>) -> Self {
        let mut all = Self::default();
        for real in files.flat_map(|file| file.canonicalize()) {
            all.0.entry(folded(&real)).or_default().push(real);
        }
        all
    }

    /// Whether removing a path would remove one of the files.
    pub fn contains(&self, path: &Path) -> bool {
        let real =
            path.parent().zip(path.file_name()).and_then(|(dir, name)| Some(dir.canonicalize().ok()?.join(name)));
        let Some(real) = real else { return false };
        let mut names = DiskNames::default();
        let mut are_apart = |(own, other): (&Path, &Path)| {
            own.file_name() != other.file_name() && !names.is_other_spelling(own) && !names.is_other_spelling(other)
        };
        self.0
            .get(&folded(&real))
            .into_iter()
            .flatten()
            .any(|other| !real.ancestors().zip(other.ancestors()).any(&mut are_apart))
    }
}
