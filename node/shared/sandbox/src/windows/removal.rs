//! Removes a directory tree, without following links.

use std::io;
use std::path::Path;
use std::time::Duration;

/// Pauses before further tries, in milliseconds. Virus scanners open new files for a moment, and Windows does not
/// remove a file that is open.
const PAUSES_MS: [u64; 4] = [10, 50, 250, 1_000];

/// Removes the directory at `path`. Blocks.
///
/// # Errors
/// Something could not be removed; part of the tree may be gone.
pub fn remove_path(path: &Path) -> io::Result<()> {
    for pause in PAUSES_MS {
        match std::fs::remove_dir_all(path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => std::thread::sleep(Duration::from_millis(pause)),
            done => return done,
        }
    }
    std::fs::remove_dir_all(path)
}
