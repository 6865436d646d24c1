//! The user's files, and the calls for them that differ between Unix and Windows.

pub use rc_node_base::file_system::*;
pub use rc_node_base::windows_names::path_bytes;

use std::ffi::OsString;
use std::fs::{File, Metadata};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

/// Opens a file, and returns its metadata as the server of a share has it now. NFS and SMB ask the server when a file is
/// opened; FUSE only does when told to.
pub fn open_current(path: &Path) -> io::Result<(File, Metadata)> {
    let file = File::open(path)?;
    // Android before version 11 kills a program that calls `statx`.
    #[cfg(target_os = "linux")]
    if !rc_node_base::system::android::is_android() {
        use rustix::fs::{AtFlags, StatxFlags, statx};
        // Only its effect on the kernel's cache matters, and old kernels lack the call.
        let _ = statx(&file, "", AtFlags::EMPTY_PATH | AtFlags::STATX_FORCE_SYNC, StatxFlags::BASIC_STATS);
    }
    let about = file.metadata()?;
    Ok((file, about))
}

/// The device and inode of the file or directory that a path leads to.
pub fn id_of(path: &Path) -> Option<FileId> {
    file_id(&path.metadata().ok()?)
}

/// Whether two paths lead to the same file, as hard links and the mount points of one folder do.
pub fn is_same_file(one: &Path, other: &Path) -> bool {
    one == other || id_of(one).is_some_and(|id| id_of(other) == Some(id))
}

/// A file's name from an archive.
#[cfg(unix)]
pub fn file_name(bytes: Vec<u8>) -> OsString {
    std::os::unix::ffi::OsStringExt::from_vec(bytes)
}

/// A file's name from an archive. Names on Windows are text.
#[cfg(windows)]
pub fn file_name(bytes: Vec<u8>) -> OsString {
    String::from_utf8_lossy(&bytes).into_owned().into()
}

/// The hash that a file has as a blob.
pub fn hash_of(path: &Path) -> io::Result<String> {
    hash_of_content(File::open(path)?)
}

/// The hash of all that a reader gives, as a blob has it.
pub fn hash_of_content(mut content: impl Read) -> io::Result<String> {
    let mut hasher = blake3::Hasher::new();
    let mut part = vec![0; 256 * 1024];
    while let length @ 1.. = content.read(&mut part)? {
        hasher.update(&part[..length]);
    }
    Ok(hasher.finalize().to_hex().to_string())
}

/// The write-ahead log of an SQLite database, if this is one and the log has changes that the database lacks.
pub fn database_log(path: &Path) -> Option<PathBuf> {
    let log = with_suffix(path, "-wal");
    (log.symlink_metadata().is_ok_and(|log| log.is_file() && log.len() > 0) && path.is_file()).then_some(log)
}

/// A path whose name has a further ending.
pub fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut longer = path.as_os_str().to_owned();
    longer.push(suffix);
    longer.into()
}
