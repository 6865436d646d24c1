//! Recognises one local file under several paths: a file is its device and inode. Mistaking it for two files does harm:
//!
//! - `in` and `out` are one folder at two mount points. `mv in/a out/` leaves a result `out/a` and a removal of `in/a`.
//!   Making both changes here would remove the only copy.
//! - `log` and `twin` are hard links. `echo x >> log` leaves two results with a further line each. Adding the line for
//!   both would add it twice.

use super::FetchedFile;
use super::draft::{TempDownload, directory_of};
use super::fetch::{OutputFiles, device_path};
use crate::system::{FileId, id_of};
use rc_node_base::disks::disk_names::folded;
use std::collections::{HashMap, HashSet};
use std::ffi::OsString;
use std::path::{Path, PathBuf};

/// A file's name, with the id of its directory.
#[derive(Debug)]
struct DirectoryEntry {
    path: PathBuf,
    directory: Option<FileId>,
}

impl DirectoryEntry {
    fn at(path: PathBuf) -> Self {
        Self { directory: id_of(directory_of(&path)), path }
    }

    /// Whether the two paths differ in their directories, and these are the same directory.
    fn is_beside_by_other_path(&self, other: &Self) -> bool {
        let dir = directory_of(&self.path);
        if folded(dir.as_ref()) == folded(directory_of(&other.path).as_ref()) {
            return false;
        }

        match self.directory.zip(other.directory) {
            Some(((device, inode), (other_device, other_inode))) if device == other_device => inode == other_inode,
            // A share or a FUSE view has other numbers at each mount point. A new file shows whether it is the same.
            _ => TempDownload::write(&self.path, b"")
                .is_ok_and(|probe| probe.path.file_name().is_some_and(|name| other.path.with_file_name(name).exists())),
        }
    }
}

/// The files that a command has left, which no removal through a second path of their directory may take away.
#[derive(Debug, Default)]
pub struct RemainingFiles(HashMap<(OsString, u64), Vec<DirectoryEntry>>);

/// The name and the length, which are the same at each path of a file's directory.
fn name_and_length(path: &Path) -> Option<(OsString, u64)> {
    let metadata = path.symlink_metadata().ok().filter(|metadata| !metadata.is_dir())?;
    Some((path.file_name()?.to_owned(), metadata.len()))
}

impl RemainingFiles {
    /// Indexes these files, and skips any that do not exist.
    pub fn new(files: impl Iterator<Item = PathBuf>) -> Self {
        let mut all = Self::default();
        for path in files {
            if let Some(key) = name_and_length(&path) {
                all.0.entry(key).or_default().push(DirectoryEntry::at(path));
            }
        }
        all
    }

    /// Whether removing a path would remove one of the files, which is known under another path of its directory.
    pub fn has_second_path(&self, path: &Path) -> bool {
        let Some(namesakes) = name_and_length(path).and_then(|key| self.0.get(&key)) else { return false };
        let removed = DirectoryEntry::at(path.to_owned());
        namesakes.iter().any(|file| file.is_beside_by_other_path(&removed))
    }
}

/// Drops the results that repeat another result: both are hard links of one file on the device, and here, too. Writing
/// one of them changes all. Of each file's results, the first with the highest `rank` stays.
pub fn drop_repeated_results<R: Ord>(
    results: &mut Vec<FetchedFile>,
    left: &OutputFiles,
    rank: impl Fn(&FetchedFile) -> R,
) {
    let mut first_names = HashMap::new();
    for link in left.links().iter().filter(|link| link.hard) {
        if let (Ok(name), Ok(first)) = (device_path(&link.path), device_path(&link.target)) {
            first_names.extend([(name, first.clone()), (first.clone(), first)]);
        }
    }
    if first_names.is_empty() {
        return;
    }

    let mut by_file = HashMap::<_, Vec<_>>::new();
    // A result that has taken the place of its file is renamed into place here, which changes no other name.
    for result in results.iter().filter(|result| !result.is_replaced) {
        let there = device_path(&result.name).ok().and_then(|name| first_names.get(&name));
        if let Some(file) = there.zip(id_of(&result.path)) {
            by_file.entry(file).or_default().push(result);
        }
    }

    let mut repeated = HashSet::new();
    for mut names in by_file.into_values() {
        names.sort_by_key(|result| std::cmp::Reverse(rank(result)));
        repeated.extend(names.iter().skip(1).map(|result| result.path.clone()));
    }
    results.retain(|result| !repeated.contains(&result.path));
}
