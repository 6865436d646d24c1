//! The functions of `unix_files` on Windows, which has no modes, and where a new file inherits who may read it.

use std::fs::{File, Metadata};
use std::io;
use std::path::Path;
use std::time::SystemTime;

/// Windows does not mark programs. The mark harms no other file, and without it no program could be sent from here.
pub(crate) const fn is_executable(_: &Metadata) -> bool {
    true
}

pub(crate) const fn mode(_: &Metadata) -> Option<u32> {
    None
}

pub(crate) const fn set_mode(_: &Path, _: u32) -> io::Result<()> {
    Ok(())
}

pub(crate) fn set_modified(path: &Path, time: SystemTime) -> io::Result<()> {
    File::options().write(true).open(path)?.set_modified(time)
}

pub(crate) const fn umask() -> u32 {
    0o022
}

pub(crate) fn create_private(path: &Path) -> io::Result<File> {
    File::create_new(path)
}

pub(crate) const fn give_owner(_: &Path, _: &Metadata) -> io::Result<()> {
    Ok(())
}

/// The standard library does not tell.
pub(crate) const fn has_other_names(_: &Metadata) -> bool {
    false
}

pub(crate) fn changed_at(file: &Metadata) -> SystemTime {
    file.modified().unwrap_or(SystemTime::UNIX_EPOCH)
}

/// The standard library does not tell.
pub(crate) const fn file_id(_: &Metadata) -> Option<super::FileId> {
    None
}
