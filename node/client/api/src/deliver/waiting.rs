//! Remembers the commands, batches and flows of this device whose files nobody has fetched, for `jobs` and `rm`. The
//! cluster tracks this only for a `map`.
//!
//! Each job has a small file, named after its id. The file is not synced: its loss costs only a reminder.

use crate::LocalNode;
use rc_node_base::file_details::BytePath;
use serde::{Deserialize, Serialize};
use std::fs;
use std::path::{Path, PathBuf};

const DIR: &str = "waiting-results";

/// A job or a single task whose files are not fetched.
#[derive(Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct WaitingResults {
    /// Its id.
    #[serde(skip)]
    pub id: String,
    /// The directory in which it was submitted.
    pub folder: BytePath,
    /// It has run with `--here`.
    pub has_folder: bool,
    /// It is a run of `exec --all`, whose files go into a [directory for each device](device_directory).
    #[serde(default)]
    pub is_per_device: bool,
}

/// The directory for the files that `exec --all` gets from a device, in the current one.
pub fn device_directory(device: &str) -> PathBuf {
    let plain = |c: char| if c.is_alphanumeric() || "-_.".contains(c) { c } else { '_' };
    let name: String = device.chars().map(plain).collect();
    // Neither `..` nor hidden.
    PathBuf::from(format!("{}/", name.trim_start_matches('.')))
}

impl WaitingResults {
    fn path(node: &LocalNode, id: &str) -> PathBuf {
        node.data_dir.join(DIR).join(id)
    }

    /// Remembers a job that was submitted in the current directory.
    pub(crate) fn add(node: &LocalNode, id: &str, has_folder: bool) {
        Self { has_folder, ..Self::from_here(id) }.store(node);
    }

    /// Remembers a run of `exec --all` that was submitted in the current directory.
    pub fn add_per_device(node: &LocalNode, id: &str) {
        Self { is_per_device: true, ..Self::from_here(id) }.store(node);
    }

    fn from_here(id: &str) -> Self {
        let folder = BytePath::of(&Path::new(".").canonicalize().unwrap_or_default());
        Self { id: id.to_owned(), folder, has_folder: false, is_per_device: false }
    }

    /// A failure to write the file is ignored.
    fn store(&self, node: &LocalNode) {
        let json = serde_json::to_vec(self).unwrap_or_default();
        drop(fs::create_dir_all(node.data_dir.join(DIR)).and_then(|()| fs::write(Self::path(node, &self.id), json)));
    }

    /// Forgets a job whose files are written or gone.
    pub fn remove(node: &LocalNode, id: &str) {
        // Most jobs have no such file.
        drop(fs::remove_file(Self::path(node, id)));
    }

    /// The entry of the job with this id.
    pub fn of(node: &LocalNode, id: &str) -> Option<Self> {
        let stored = serde_json::from_slice(&fs::read(Self::path(node, id)).ok()?).ok()?;
        Some(Self { id: id.to_owned(), ..stored })
    }

    /// Whether the job was submitted in the current directory.
    pub fn is_from_here(&self) -> bool {
        Path::new(".").canonicalize().is_ok_and(|here| here == self.folder.to_path())
    }

    /// Whether a local file has changed since the job was submitted.
    pub fn is_older_than(&self, node: &LocalNode, file: &Path) -> bool {
        let modified = |path: &Path| path.metadata().and_then(|found| found.modified()).ok();
        modified(file) > modified(&Self::path(node, &self.id))
    }

    /// All entries.
    pub fn all(node: &LocalNode) -> Vec<Self> {
        let files = node.data_dir.join(DIR).read_dir().into_iter().flatten().flatten();
        files.filter_map(|file| Self::of(node, file.file_name().to_str()?)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_of_a_device_stay_in_the_current_directory() {
        for (device, dir) in [("attic", "attic/"), ("../x", "_x/"), (".git", "git/"), ("a b/c", "a_b_c/")] {
            assert_eq!(device_directory(device).to_string_lossy(), dir);
        }
    }
}
