//! Reaches the entries of a directory by their paths. No process of the command is left that could change them.

use super::{FileKind, FileStatus, clamped};
use crate::windows::check;
use std::ffi::{OsStr, OsString};
use std::fs::{self, File};
use std::io;
use std::os::windows::fs::OpenOptionsExt;
use std::os::windows::io::AsRawHandle;
use std::path::{Path, PathBuf};
use windows_sys::Win32::Foundation::GENERIC_READ;
use windows_sys::Win32::Storage::FileSystem::{
    BY_HANDLE_FILE_INFORMATION, FILE_BASIC_INFO, FILE_FLAG_BACKUP_SEMANTICS, FILE_FLAG_OPEN_REPARSE_POINT,
    FILE_READ_ATTRIBUTES, FileBasicInfo, GetFileInformationByHandle, GetFileInformationByHandleEx,
};

/// Nanoseconds since 1970 for a time of Windows, which counts steps of 100 ns since 1601.
fn unix_ns(time: i64) -> i128 {
    (i128::from(time) - 116_444_736_000_000_000) * 100
}

/// Opens a file, a directory or a link itself.
fn open(path: &Path, access: u32) -> io::Result<File> {
    let flags = FILE_FLAG_BACKUP_SEMANTICS | FILE_FLAG_OPEN_REPARSE_POINT;
    File::options().access_mode(access).custom_flags(flags).open(path)
}

impl FileStatus {
    /// The status of an open file.
    pub fn of(file: &File) -> io::Result<Self> {
        let mut about = BY_HANDLE_FILE_INFORMATION::default();
        let mut times = FILE_BASIC_INFO::default();
        let handle = file.as_raw_handle();
        let size = size_of_val(&times) as u32;
        // SAFETY: the handle is open, and each call fills in a value of the type that it expects.
        unsafe {
            check(GetFileInformationByHandle(handle, &raw mut about))?;
            check(GetFileInformationByHandleEx(handle, FileBasicInfo, (&raw mut times).cast(), size))?;
        }

        let joined = |high: u32, low: u32| u64::from(high) << 32 | u64::from(low);
        Ok(Self {
            kind: match file.metadata()?.file_type() {
                kind if kind.is_symlink() => FileKind::Link,
                kind if kind.is_dir() => FileKind::Directory,
                _ => FileKind::Regular,
            },
            inode: joined(about.nFileIndexHigh, about.nFileIndexLow).into(),
            bytes: joined(about.nFileSizeHigh, about.nFileSizeLow),
            mode: None,
            names: about.nNumberOfLinks.into(),
            modified_ns: clamped(unix_ns(times.LastWriteTime)),
            changed_ns: unix_ns(times.ChangeTime),
        })
    }

    /// The status of a path itself, also if it is a link.
    pub fn at(path: &Path) -> io::Result<Self> {
        Self::of(&open(path, FILE_READ_ATTRIBUTES)?)
    }
}

/// A directory whose entries are reached by their names.
#[derive(Debug)]
pub struct OpenDirectory(PathBuf);

impl OpenDirectory {
    /// Opens a directory that is no link.
    pub fn open(path: &Path) -> io::Result<Self> {
        if !fs::symlink_metadata(path)?.is_dir() {
            return Err(io::ErrorKind::NotADirectory.into());
        }
        // In a canonical path, names such as `nul` and `a.` are those of files, too.
        path.canonicalize().or_else(|_| std::path::absolute(path)).map(Self)
    }

    /// The names of its entries.
    pub fn names(&self) -> io::Result<impl Iterator<Item = io::Result<OsString>> + use<>> {
        Ok(fs::read_dir(&self.0)?.map(|entry| Ok(entry?.file_name())))
    }

    /// The status of an entry.
    pub fn status(&self, name: &OsStr) -> io::Result<FileStatus> {
        FileStatus::at(&self.0.join(name))
    }

    /// Opens a subdirectory.
    pub fn directory(&self, name: &OsStr) -> io::Result<Self> {
        let path = self.0.join(name);
        if fs::symlink_metadata(&path)?.is_dir() { Ok(Self(path)) } else { Err(io::ErrorKind::NotADirectory.into()) }
    }

    /// Opens an entry for reading. Check [`FileStatus::of`] the file: it may be a link.
    pub fn file(&self, name: &OsStr) -> io::Result<File> {
        let path = self.0.join(name);
        // Compressed and deduplicated files are reparse points, too, and have to be followed.
        if path.is_symlink() { open(&path, GENERIC_READ) } else { File::open(path) }
    }

    /// Removes a file.
    pub fn remove(&self, name: &OsStr) -> io::Result<()> {
        fs::remove_file(self.0.join(name))
    }
}
