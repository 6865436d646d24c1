//! The functions of `unix_files` on Windows, which has no modes, and where a new file inherits who may read it.

use std::fs::{File, Metadata};
use std::io;
use std::path::Path;
use std::time::SystemTime;

/// Windows does not mark programs. The mark harms no other file, and without it no program could be sent from here.
pub const fn is_executable(_: &Metadata) -> bool {
    true
}

/// Files have no permissions.
pub const fn mode(_: &Metadata) -> Option<u32> {
    None
}

/// Does nothing.
pub const fn set_mode(_: &Path, _: u32) -> io::Result<()> {
    Ok(())
}

/// Sets the date of a file.
pub fn set_modified(path: &Path, time: SystemTime) -> io::Result<()> {
    File::options().write(true).open(path)?.set_modified(time)
}

/// The usual mask of Unix.
pub const fn umask() -> u32 {
    0o022
}

/// Creates a new file.
pub fn create_private(path: &Path) -> io::Result<File> {
    File::create_new(path)
}

/// Does nothing.
pub const fn give_owner(_: &Path, _: &Metadata) -> io::Result<()> {
    Ok(())
}

/// The standard library does not tell.
pub const fn has_other_names(_: &Metadata) -> bool {
    false
}

/// When a file was last written.
pub fn changed_at(file: &Metadata) -> SystemTime {
    file.modified().unwrap_or(SystemTime::UNIX_EPOCH)
}

/// The standard library does not tell.
pub const fn file_id(_: &Metadata) -> Option<super::FileId> {
    None
}
