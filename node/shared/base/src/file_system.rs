//! Modes, owners and dates of files, where Unix and Windows differ. The functions follow symbolic links.

#[cfg(unix)]
mod unix;
#[cfg(windows)]
mod windows;

#[cfg(unix)]
pub use unix::*;
#[cfg(windows)]
pub use windows::*;

/// The numbers of a file system and of a file in it.
pub type FileId = (u64, u64);
