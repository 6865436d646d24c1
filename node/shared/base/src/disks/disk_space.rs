//! Total and available bytes of the file system that contains a path, and how many of them a node leaves free.

use std::path::Path;

/// Free space that large data leaves for the task log.
pub const BLOB_SPARE_BYTES: u64 = 256 << 20;
/// Free space that must remain on the file system of a command's work directory, whichever program filled it.
pub const COMMAND_SPARE_BYTES: u64 = 64 << 20;
/// A command whose files take more than this must leave [`LARGE_COMMAND_SPARE_BYTES`].
pub const COMMAND_LARGE_BYTES: u64 = 1_000_000_000;
/// Free space that a command with large files leaves to the device's other users.
pub const LARGE_COMMAND_SPARE_BYTES: u64 = 1 << 30;

/// The size of the file system that holds `path`, and its free space, in bytes.
#[cfg(unix)]
pub fn file_system_space(path: &Path) -> Option<(u64, u64)> {
    let stat = rustix::fs::statvfs(path).ok()?;
    let bytes = |blocks: u64| blocks.checked_mul(stat.f_frsize);
    let (total, available) = (bytes(stat.f_blocks)?, bytes(stat.f_bavail)?);
    (total > 0 && available <= total).then_some((total, available))
}

/// The room that is left in a file system.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct FreeRoom {
    /// The free space.
    pub bytes: u64,
    /// The files that it can still take; constant if it has no such limit.
    pub files: u64,
}

impl FreeRoom {
    /// Asks the file system that holds `path`.
    #[cfg(unix)]
    pub fn at(path: &Path) -> Option<Self> {
        let stat = rustix::fs::statvfs(path).ok().filter(|stat| stat.f_blocks > 0 && stat.f_bavail <= stat.f_blocks)?;
        Some(Self { bytes: stat.f_bavail.checked_mul(stat.f_frsize)?, files: stat.f_ffree })
    }

    /// Asks the file system that holds `path`.
    #[cfg(not(unix))]
    pub fn at(path: &Path) -> Option<Self> {
        file_system_space(path).map(|(_, bytes)| Self { bytes, files: 0 })
    }
}

/// The size of the file system that holds `path`, and its free space, in bytes.
#[cfg(not(unix))]
pub fn file_system_space(path: &Path) -> Option<(u64, u64)> {
    let disk = fs4::statvfs(path).ok()?;
    Some((disk.total_space(), disk.available_space())).filter(|(total, available)| available <= total)
}
