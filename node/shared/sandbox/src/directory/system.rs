//! Opens each name relative to its directory, so that nothing leads outside even if a process changes the tree.

use super::{FileKind, FileStatus, clamped};
use rc_node_base::file_details::MODE_BITS;
use rustix::fs::{AtFlags, CWD, Dir, FileType, Mode, OFlags, Stat, fstat, lstat, openat, statat, unlinkat};
use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

const DIRECTORY: OFlags = OFlags::DIRECTORY.union(OFlags::NOFOLLOW).union(OFlags::CLOEXEC).union(OFlags::RDONLY);
/// `NONBLOCK`, so that opening a pipe does not wait for a writer.
const FILE: OFlags =
    OFlags::NOFOLLOW.union(OFlags::CLOEXEC).union(OFlags::RDONLY).union(OFlags::NONBLOCK).union(OFlags::NOCTTY);

impl FileStatus {
    /// The status of an open file.
    pub fn of(file: &File) -> io::Result<Self> {
        Ok(Self::new(&fstat(file)?))
    }

    /// The status of a path itself, also if it is a link.
    pub fn at(path: &Path) -> io::Result<Self> {
        Ok(Self::new(&lstat(path)?))
    }

    fn new(about: &Stat) -> Self {
        const SECOND_NS: i128 = 1_000_000_000;
        Self {
            kind: match FileType::from_raw_mode(about.st_mode) {
                FileType::RegularFile => FileKind::Regular,
                FileType::Directory => FileKind::Directory,
                FileType::Symlink => FileKind::Link,
                _ => FileKind::Special,
            },
            inode: about.st_ino.into(),
            bytes: about.st_size.try_into().unwrap_or(0),
            mode: Some(u32::try_from(i128::from(about.st_mode)).unwrap_or(0) & MODE_BITS),
            names: about.st_nlink.into(),
            modified_ns: clamped(i128::from(about.st_mtime) * SECOND_NS + i128::from(about.st_mtime_nsec)),
            changed_ns: i128::from(about.st_ctime) * SECOND_NS + i128::from(about.st_ctime_nsec),
        }
    }
}

/// A directory whose entries are reached by their names.
#[derive(Debug)]
pub struct OpenDirectory(OwnedFd);

impl AsFd for OpenDirectory {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.as_fd()
    }
}

impl OpenDirectory {
    /// Opens a directory that is no link.
    pub fn open(path: &Path) -> io::Result<Self> {
        Ok(Self(openat(CWD, path, DIRECTORY, Mode::empty())?))
    }

    /// The names of its entries.
    pub fn names(&self) -> io::Result<impl Iterator<Item = io::Result<OsString>> + use<>> {
        let names = Dir::read_from(&self.0)?.map(|entry| Ok(OsStr::from_bytes(entry?.file_name().to_bytes()).into()));
        Ok(names.filter(|name: &io::Result<OsString>| !name.as_ref().is_ok_and(|name| name == "." || name == "..")))
    }

    /// The status of an entry.
    pub fn status(&self, name: &OsStr) -> io::Result<FileStatus> {
        Ok(FileStatus::new(&statat(&self.0, name, AtFlags::SYMLINK_NOFOLLOW)?))
    }

    /// Opens a subdirectory.
    pub fn directory(&self, name: &OsStr) -> io::Result<Self> {
        Ok(Self(openat(&self.0, name, DIRECTORY, Mode::empty())?))
    }

    /// Opens an entry for reading. Check [`FileStatus::of`] the file: another one may have taken the name.
    pub fn file(&self, name: &OsStr) -> io::Result<File> {
        Ok(openat(&self.0, name, FILE, Mode::empty())?.into())
    }

    /// Removes a file.
    pub fn remove(&self, name: &OsStr) -> io::Result<()> {
        Ok(unlinkat(&self.0, name, AtFlags::empty())?)
    }
}
