//! Compares the names of files as the user's disk does. The disks of Macs and Windows ignore case, and some the form of
//! accents, so the disk is asked. File ids cannot tell, because FUSE and SMB may give each spelling its own.

use crate::names::composed;
use std::collections::{HashMap, HashSet};
use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};

/// The listings of the directories that were asked about.
#[derive(Debug, Default)]
pub struct DiskNames(HashMap<PathBuf, DirectoryNames>);

/// The names in a directory, by their [`folded`] spelling.
type DirectoryNames = HashMap<String, HashSet<OsString>>;

/// The spelling that all names of one file have in common on any disk.
pub fn folded(name: &OsStr) -> String {
    composed(name.to_string_lossy().trim_end_matches(['.', ' '])).to_uppercase()
}

fn list(dir: &Path) -> DirectoryNames {
    let mut all = DirectoryNames::new();
    for entry in dir.join(".").read_dir().into_iter().flatten().flatten() {
        all.entry(folded(&entry.file_name())).or_default().insert(entry.file_name());
    }
    all
}

impl DiskNames {
    /// Whether a path leads to a file that its directory lists under another name.
    pub fn is_other_spelling(&mut self, path: &Path) -> bool {
        let Some((dir, name)) = path.parent().zip(path.file_name()) else { return false };
        let exists = |name: &OsStr| dir.join(name).symlink_metadata().is_ok();
        // The list of a large directory takes long, and most disks show at once that they mind the case.
        let minds_case = || !exists(&name.to_ascii_uppercase()) || !exists(&name.to_ascii_lowercase());
        if !exists(name) || name.is_ascii() && minds_case() {
            return false;
        }

        let is_listed = |all: &DirectoryNames| all.get(&folded(name)).map(|names| names.contains(name));
        if self.0.get(dir).and_then(is_listed) != Some(true) {
            self.0.insert(dir.to_owned(), list(dir));
        }
        is_listed(&self.0[dir]) == Some(false)
    }
}
