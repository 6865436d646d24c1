//! Reads a directory that a command has written, one level at a time, and without following links.

#[cfg_attr(windows, path = "windows/directory.rs")]
mod system;

pub use system::OpenDirectory;

/// The type of a directory's entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum FileKind {
    /// A file with content.
    Regular,
    /// A directory.
    Directory,
    /// A symbolic link, on Windows a junction, too.
    Link,
    /// A pipe, a socket or a device.
    Special,
}

/// The properties of a file. Equal ones mean that it was neither written nor replaced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct FileStatus {
    /// Its type.
    pub kind: FileKind,
    /// Its number in the file system.
    pub inode: i128,
    /// Its length.
    pub bytes: u64,
    /// Its permissions; Windows has none.
    pub mode: Option<u32>,
    /// The number of its hard links.
    pub names: i128,
    /// Its date in nanoseconds since 1970.
    pub modified_ns: i64,
    /// The time of its last change, which programs do not set.
    changed_ns: i128,
}

/// A date, or the nearest one that fits.
fn clamped(date_ns: i128) -> i64 {
    i64::try_from(date_ns).unwrap_or(if date_ns < 0 { i64::MIN } else { i64::MAX })
}
