//! Reads the origin's files without following any link. A path is opened name by name, so the file that is read is the one
//! that was checked, whatever another program renames meanwhile.

use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::path::Path;

use rustix::fs::{Access, AtFlags, Dir, FileType, Mode, OFlags, Stat};

use crate::facts::{DirEntry, EntryKind};

/// The permissions with which every user may read a file, and enter a directory.
const OTHERS_READ: u16 = 0o004;
const OTHERS_ENTER: u16 = 0o001;

/// An open directory of the origin.
pub(super) struct OriginDir {
    handle: OwnedFd,
    pub(super) entry: DirEntry,
    /// Every user may enter it, and the directories above it.
    is_open_to_all: bool,
}

impl OriginDir {
    pub(super) fn open(path: &Path) -> io::Result<Self> {
        let flags = OFlags::PATH | OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        let mut dir = Self::of(rustix::fs::open("/", flags, Mode::empty())?, true)?;
        for name in path.iter().skip(1) {
            dir = Self::of(rustix::fs::openat(&dir.handle, name, flags, Mode::empty())?, dir.is_open_to_all)?;
        }
        Ok(dir)
    }

    fn of(handle: OwnedFd, is_reached_by_all: bool) -> io::Result<Self> {
        let entry = entry_of(&rustix::fs::fstat(&handle)?, EntryKind::Dir);
        Ok(Self { is_open_to_all: is_reached_by_all && entry.permissions & OTHERS_ENTER != 0, handle, entry })
    }

    /// Whether every user may list it.
    pub(super) const fn is_public(&self) -> bool {
        self.is_open_to_all && self.entry.permissions & OTHERS_READ != 0
    }

    /// Whether every user may read one of its entries.
    pub(super) const fn has_public(&self, entry: &DirEntry) -> bool {
        let needed = if matches!(entry.kind, EntryKind::Dir) { OTHERS_READ | OTHERS_ENTER } else { OTHERS_READ };
        self.is_open_to_all && entry.permissions & needed == needed
    }

    pub(super) fn names(&self) -> io::Result<Vec<OsString>> {
        let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC;
        let mut names = Vec::new();
        for entry in Dir::new(rustix::fs::openat(&self.handle, ".", flags, Mode::empty())?)? {
            names.push(OsStr::from_bytes(entry?.file_name().to_bytes()).to_owned());
        }

        names.retain(|name| name != "." && name != "..");
        names.sort_unstable();
        Ok(names)
    }

    /// `None` unless the name is that of a file, a directory or a link.
    pub(super) fn entry(&self, name: &OsStr) -> Option<DirEntry> {
        let status = rustix::fs::statat(&self.handle, name, AtFlags::SYMLINK_NOFOLLOW).ok()?;
        let kind = match FileType::from_raw_mode(status.st_mode) {
            FileType::RegularFile => EntryKind::File,
            FileType::Directory => EntryKind::Dir,
            FileType::Symlink => {
                let target = rustix::fs::readlinkat(&self.handle, name, Vec::new()).ok()?;
                EntryKind::Link(OsString::from_vec(target.into_bytes()).into())
            }
            _ => return None,
        };
        Some(entry_of(&status, kind))
    }

    /// Whether this process may read an entry.
    pub(super) fn may_read(&self, name: &OsStr) -> bool {
        rustix::fs::accessat(&self.handle, name, Access::READ_OK, AtFlags::empty()).is_ok()
    }

    pub(super) fn file(&self, name: &OsStr) -> io::Result<File> {
        // A pipe may have taken the file's place.
        let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::NOCTTY | OFlags::CLOEXEC;
        Ok(rustix::fs::openat(&self.handle, name, flags, Mode::empty())?.into())
    }
}

/// The attributes that an open file has now.
pub(super) fn entry_of_file(file: &File) -> io::Result<DirEntry> {
    Ok(entry_of(&rustix::fs::fstat(file)?, EntryKind::File))
}

fn entry_of(status: &Stat, kind: EntryKind) -> DirEntry {
    DirEntry {
        kind,
        permissions: u16::try_from(status.st_mode & 0o777).unwrap_or(0),
        bytes: u64::try_from(status.st_size).unwrap_or(0),
        modified_ns: nanoseconds(status.st_mtime, status.st_mtime_nsec),
        changed_ns: nanoseconds(status.st_ctime, status.st_ctime_nsec),
        inode: status.st_ino,
    }
}

/// The types of both fields differ between architectures.
fn nanoseconds(seconds: impl Into<i64>, fraction: impl TryInto<i64>) -> i64 {
    seconds.into().saturating_mul(1_000_000_000).saturating_add(fraction.try_into().unwrap_or(0))
}
