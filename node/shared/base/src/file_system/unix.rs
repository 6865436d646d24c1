//! Modes, owners and dates of files on Unix.

use rustix::fs::Mode;
use std::fs::{self, DirBuilder, File, Metadata};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::Path;
use std::sync::OnceLock;
use std::time::{Duration, SystemTime};

/// Whether a file is a program.
pub fn is_executable(file: &Metadata) -> bool {
    file.mode() & 0o100 != 0
}

/// The permissions of a file, on systems that have them.
pub fn mode(file: &Metadata) -> Option<u32> {
    Some(file.mode() & 0o7777)
}

/// Sets the permissions of a file.
pub fn set_mode(path: &Path, mode: u32) -> io::Result<()> {
    fs::set_permissions(path, fs::Permissions::from_mode(mode))
}

/// Sets the permissions of an open file.
pub fn set_file_mode(file: &File, mode: u32) -> io::Result<()> {
    file.set_permissions(fs::Permissions::from_mode(mode))
}

/// Sets the date of a file.
pub fn set_modified(path: &Path, time: SystemTime) -> io::Result<()> {
    File::open(path)?.set_modified(time)
}

/// The permissions of group and others that new files do not get.
pub fn umask() -> u32 {
    static UMASK: OnceLock<u32> = OnceLock::new();
    *UMASK.get_or_init(|| {
        // It can only be read by setting it. A file that another thread creates meanwhile is private.
        let umask = rustix::process::umask(Mode::RWXG | Mode::RWXO);
        rustix::process::umask(umask);
        u32::try_from(u64::from(umask.bits()) & 0o077).unwrap_or(0o077)
    })
}

/// Creates directories with these permissions, less the umask.
pub fn directory_builder(mode: u32) -> DirBuilder {
    let mut builder = DirBuilder::new();
    builder.mode(mode);
    builder
}

/// Creates a file that only its owner can read.
pub fn create_private(path: &Path) -> io::Result<File> {
    File::options().write(true).create_new(true).mode(0o600).open(path)
}

/// Gives a file the owner and the group of another one.
pub fn give_owner(path: &Path, other: &Metadata) -> io::Result<()> {
    std::os::unix::fs::chown(path, Some(other.uid()), Some(other.gid()))
}

/// Whether a file has further hard links.
pub fn has_other_names(file: &Metadata) -> bool {
    file.nlink() > 1
}

/// When a file was last written or moved to its place, whatever date it was given.
pub fn changed_at(file: &Metadata) -> SystemTime {
    SystemTime::UNIX_EPOCH + Duration::new(file.ctime().unsigned_abs(), file.ctime_nsec().try_into().unwrap_or(0))
}

/// Tells a file from all others, on systems that can.
pub fn file_id(file: &Metadata) -> Option<super::FileId> {
    Some((file.dev(), file.ino()))
}

/// Makes a symbolic link at `path`.
pub fn symlink(target: &Path, path: &Path) -> io::Result<()> {
    std::os::unix::fs::symlink(target, path)
}
