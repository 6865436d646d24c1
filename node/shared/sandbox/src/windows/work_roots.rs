//! Commands run as the node's user, so they work and find their data below the data directory.

use std::io;
use std::path::{Path, PathBuf};

/// The directory for work directories.
pub fn work_root(data_dir: &Path) -> io::Result<PathBuf> {
    Ok(data_dir.join("work"))
}

/// The same.
pub fn existing(data_dir: &Path) -> Option<PathBuf> {
    work_root(data_dir).ok()
}

/// The directory for the `data` of commands.
pub fn data_base(_: &Path, work_root: &Path) -> PathBuf {
    work_root.to_owned()
}

/// The directories in which an earlier run may have left work directories or the `data` of commands.
pub fn all(data_dir: &Path) -> Vec<PathBuf> {
    Vec::from_iter(existing(data_dir))
}

/// A node has no directories outside of its data directory.
pub const fn outside(_: &Path) -> Vec<PathBuf> {
    Vec::new()
}

/// The directory in the work root in which agents keep their journals.
pub const AGENTS_DIR: &str = "agents";

/// The data directories of all that write results on this device. Windows runs no agents.
#[must_use]
pub fn writer_dirs(data_dir: &Path) -> Vec<PathBuf> {
    vec![data_dir.to_owned()]
}

/// Does `work`: all writers are this user.
///
/// # Errors
/// None on this system.
pub fn as_writer_of<T: Send>(_: &Path, work: impl FnOnce() -> T + Send) -> std::io::Result<T> {
    Ok(work())
}
