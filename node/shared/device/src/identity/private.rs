//! Reads and writes private files: only the owner may read them, and a write replaces the whole file or nothing.

use rc_node_base::durable::{self, PRIVATE, Survives};
use rc_node_base::file_system::directory_builder;
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

/// Creates a directory that only its owner may open, if it does not exist.
pub fn make_dir(path: &Path) -> io::Result<()> {
    let mut builder = directory_builder(0o700);
    builder.recursive(true);
    // Outside of the user's profile, a directory inherits access for all users.
    #[cfg(windows)]
    if !path.is_dir() {
        builder.create(path)?;
        if let Err(error) = rc_node_sandbox::windows::make_private(path) {
            tracing::warn!(%error, path = %path.display(), "other users may be able to read this directory");
        }
    }
    builder.create(path)
}

/// Reads a file; `None` if it does not exist. A file longer than `bytes_max` is an error.
pub fn read(path: &Path, bytes_max: u64) -> io::Result<Option<Vec<u8>>> {
    let file = match File::open(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        file => file?,
    };
    let mut bytes = Vec::new();
    file.take(bytes_max + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > bytes_max {
        return Err(io::Error::new(io::ErrorKind::InvalidData, format!("the file is longer than {bytes_max} bytes")));
    }
    Ok(Some(bytes))
}

/// Replaces a file durably. After a crash either the old or the new content is there.
pub fn write(path: &Path, bytes: &[u8]) -> io::Result<()> {
    durable::replace(path, bytes, PRIVATE, Survives::PowerCut)
}
