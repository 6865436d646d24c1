//! Adds the folder of `--here` to the state of a work directory, and makes room in it for other inputs.

use std::io;
use std::path::{Path, PathBuf};

use rc_node_sandbox::directory::{FileKind, FileStatus};

use super::{CopiedInput, WorkDirSnapshot, system};
use crate::handlers::command::inputs::folder_copy::remove_entry;

impl WorkDirSnapshot {
    /// Notes the entries of the folder, which comes before all other inputs.
    pub(crate) fn note_folder(&mut self, entries: impl Iterator<Item = (PathBuf, FileStatus)>) {
        let mut files = Vec::new();
        for (path, mark) in entries.filter(|(path, _)| !path.as_os_str().is_empty()) {
            if mark.kind == FileKind::Directory {
                self.directories.insert(path.clone(), mark.mode.unwrap_or(self.directory_mode()));
                self.directory_dates.insert(path, mark.modified_ns);
            } else {
                files.push((path, CopiedInput { is_of_folder: true, ..CopiedInput::of_tree(mark) }));
            }
        }
        self.files = files.into_iter().collect();
    }

    /// Notes that the command has had a link at this path, and not the files behind it.
    pub(crate) fn note_lost_link(&mut self, path: &Path, mut mark: FileStatus) {
        mark.kind = FileKind::Link;
        self.files.retain(|file, _| !file.starts_with(path));
        self.directories.retain(|dir, _| !dir.starts_with(path));
        self.files.insert(path.to_owned(), CopiedInput::of_tree(mark));
    }

    /// Removes what the folder has in the way of another input at this path.
    pub(super) fn vacate(&mut self, path: &Path) -> io::Result<()> {
        let Some(folder) = &self.lent_folder else { return Ok(()) };
        let path = path.ancestors().find(|above| self.files.contains_key(*above)).unwrap_or(path);
        for dir in path.ancestors().skip(1) {
            if let Some(mode) = self.directories.get_mut(dir).filter(|mode| **mode & 0o200 == 0) {
                *mode |= 0o200;
                system::set_mode(&self.dirs.work.join(dir), *mode)?;
            }
        }

        if !folder.has(path) || (self.files.remove(path).is_none() && !self.directories.contains_key(path)) {
            return Ok(());
        }
        if self.directories.contains_key(path) {
            self.files.retain(|file, _| !file.starts_with(path));
            self.directories.retain(|dir, _| !dir.starts_with(path));
        }
        remove_entry(&self.dirs.work.join(path))
    }
}
