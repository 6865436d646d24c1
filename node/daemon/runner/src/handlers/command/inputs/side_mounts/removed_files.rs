//! Keeps what a command removes from its folder, so that it can be put back. `rmtree` deletes the files first, and only its
//! last calls show that it wanted to remove the whole folder.
//!
//! A file gets a hard link in a directory of the node. A command controls the folder, so no link in it is followed.

use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use rc_node_sandbox::directory::OpenDirectory;
use rc_node_sandbox::removal::remove_path;
use rustix::fs::{AtFlags, FileType, Gid, Mode, Stat, Uid, fchmod, fchown, linkat, mkdirat, statat};

use crate::handlers::command::results::search::open_parent;
use crate::handlers::command::system;

/// A removed file or directory.
struct RemovedEntry {
    /// Below the folder.
    path: PathBuf,
    status: Stat,
}

pub(super) struct RemovedFiles {
    /// The directory for the links, which is made for the first one.
    path: PathBuf,
    dir: Option<OpenDirectory>,
    /// In the order of their removal. The position of a file is the name of its link.
    entries: Vec<RemovedEntry>,
}

fn is_directory(status: &Stat) -> bool {
    FileType::from_raw_mode(status.st_mode) == FileType::Directory
}

/// Changes an entry of a directory that may be read-only.
fn with_open_parent(path: &Path, change: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
    let parent = path.parent().unwrap_or(path);
    let mode = parent.metadata()?.mode();
    system::set_mode(parent, mode | 0o200)?;
    change().and(system::set_mode(parent, mode))
}

impl RemovedFiles {
    pub(super) const fn new(path: PathBuf) -> Self {
        Self { path, dir: None, entries: Vec::new() }
    }

    /// Keeps the entry of `parent` that has this path below the folder, and is about to be removed.
    pub(super) fn keep(&mut self, parent: &OpenDirectory, path: &Path) -> io::Result<()> {
        let name = path.file_name().unwrap_or_default();
        let status = statat(parent, name, AtFlags::SYMLINK_NOFOLLOW)?;
        if !is_directory(&status) {
            let link = self.entries.len().to_string();
            linkat(parent, name, self.open()?, link, AtFlags::empty())?;
        }
        self.entries.push(RemovedEntry { path: path.to_owned(), status });
        Ok(())
    }

    fn open(&mut self) -> io::Result<&OpenDirectory> {
        let dir = match self.dir.take() {
            Some(dir) => dir,
            None => {
                with_open_parent(&self.path, || {
                    // A volume has one after a crash.
                    drop(remove_path(&self.path));
                    fs::create_dir(&self.path).and_then(|()| system::set_mode(&self.path, 0o700))
                })?;
                OpenDirectory::open(&self.path)?
            }
        };
        Ok(self.dir.insert(dir))
    }

    /// Puts everything back whose name is still free.
    pub(super) fn restore(&mut self, folder: &OpenDirectory) {
        for (number, entry) in self.entries.iter().enumerate().rev() {
            let _ = self.restore_entry(folder, number, entry);
        }
        self.clear();
    }

    fn restore_entry(&self, folder: &OpenDirectory, number: usize, entry: &RemovedEntry) -> io::Result<()> {
        let RemovedEntry { path, status } = entry;
        let parent = open_parent(folder, path)?;
        let parent = parent.as_ref().unwrap_or(folder);
        let name = path.file_name().unwrap_or_default();
        if let Some(dir) = self.dir.as_ref().filter(|_| !is_directory(status)) {
            return Ok(linkat(dir, number.to_string(), parent, name, AtFlags::empty())?);
        }

        mkdirat(parent, name, Mode::RWXU)?;
        let made = parent.directory(name)?;
        fchmod(&made, Mode::from_raw_mode(status.st_mode) | Mode::RWXU)?;
        Ok(fchown(&made, Some(Uid::from_raw(status.st_uid)), Some(Gid::from_raw(status.st_gid)))?)
    }

    fn clear(&mut self) {
        self.entries.clear();
        if self.dir.take().is_some() {
            // Otherwise it goes with the command's directories.
            drop(with_open_parent(&self.path, || remove_path(&self.path)));
        }
    }
}

impl Drop for RemovedFiles {
    fn drop(&mut self) {
        self.clear();
    }
}
