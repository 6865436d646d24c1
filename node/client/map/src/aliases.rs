//! Finds paths that are spelled differently and name one file: through a link, or on a disk that ignores case, the form of
//! accents or a dot at the end. File ids cannot tell, because FUSE and SMB may give each spelling its own.

use crate::file_system::file_id;
use rc_node_base::names::composed;
use std::collections::HashMap;
use std::ffi::OsStr;
use std::path::{Path, PathBuf};

/// Existing files without the links in their paths, by the spelling that all their names could have in common.
#[derive(Debug, Default)]
pub struct PathAliases(HashMap<Vec<String>, Vec<PathBuf>>);

fn folded(path: &Path) -> Vec<String> {
    path.iter().map(|name| composed(name.to_string_lossy().trim_end_matches(['.', ' '])).to_uppercase()).collect()
}

/// Whether a directory has an entry for each of two similar names that both lead to a file.
fn has_both(dir: &Path, names: [&OsStr; 2]) -> bool {
    // The list of a large directory takes long, and most disks show at once that they mind the case.
    let [one, other] = names.map(|name| dir.join(name).metadata().ok().and_then(|about| file_id(&about)));
    let spellings = [names[0].to_ascii_lowercase(), names[0].to_ascii_uppercase()];
    if one != other && names[0].eq_ignore_ascii_case(names[1]) && !spellings.iter().all(|name| dir.join(name).exists())
    {
        return true;
    }
    dir.read_dir().into_iter().flatten().flatten().filter(|entry| names.contains(&&*entry.file_name())).count() == 2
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
        let are_apart = |(own, other): (&Path, &Path)| match (own.parent(), own.file_name(), other.file_name()) {
            (Some(dir), Some(own), Some(other)) => own != other && has_both(dir, [own, other]),
            _ => false,
        };
        self.0
            .get(&folded(&real))
            .into_iter()
            .flatten()
            .any(|other| !real.ancestors().zip(other.ancestors()).any(are_apart))
    }
}
