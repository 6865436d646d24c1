//! Modes, owners and dates of files, where Unix and Windows differ. The functions follow symbolic links.

#[cfg(unix)]
mod unix;
#[cfg(windows)]
mod windows;

use std::io;
use std::path::{Path, PathBuf};

#[cfg(unix)]
pub use unix::*;
#[cfg(windows)]
pub use windows::*;

/// The numbers of a file system and of a file in it.
pub type FileId = (u64, u64);

/// An absolute path without its links. Its last parts need not exist, because a command may create them.
pub fn without_links(path: &Path) -> io::Result<PathBuf> {
    let existing = path.ancestors().find(|above| above.exists() || above.ends_with("..")).unwrap_or(path);
    Ok(existing.canonicalize()?.iter().chain(path.iter().skip(existing.iter().count())).collect())
}
