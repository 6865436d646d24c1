//! The errors of opening, writing and reading, and what each of them means for the store.

use std::{io, path::PathBuf};

/// The store was not opened, and nothing was changed.
#[derive(Debug, thiserror::Error)]
pub enum StorageOpenError {
    /// Another process uses it.
    #[error("{dir} is in use by {holder}: stop that process, or choose another data directory", dir = .dir.display())]
    InUse {
        /// The data directory.
        dir: PathBuf,
        /// `process 1234`, or `another process`.
        holder: String,
    },
    /// A later version of the program wrote it, and this one cannot read it.
    #[error(
        "{path} has format version {found}, but this program reads version {supported}: install a newer rc-node",
        path = .path.display()
    )]
    Version {
        /// The segment.
        path: PathBuf,
        /// Its version.
        found: u16,
        /// The version this program reads.
        supported: u16,
    },
    /// The file system refused.
    #[error("cannot {what} {path}", path = .path.display())]
    Io {
        /// A verb that completes "cannot …".
        what: &'static str,
        /// The file or directory.
        path: PathBuf,
        /// The system's error.
        source: io::Error,
    },
}

/// The write failed; nothing of the batch was applied.
#[derive(Debug, thiserror::Error)]
pub enum CommitError {
    /// No space, or the quota or configured limit is reached. Everything stored stays readable, removals still work,
    /// and the whole batch can be retried.
    #[error("no space left for new records: free some disk space")]
    Full,
    /// The disk failed, now or earlier, so the state of the log is unknown. Nothing is written until the store is
    /// opened again.
    #[error("writing to the disk failed: {0}; check the disk, then restart the node")]
    Failed(String),
}

/// A read failed. Nothing was changed.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// The file system refused.
    #[error("cannot read segment {segment}")]
    Io {
        /// The segment.
        segment: u32,
        /// The system's error.
        source: io::Error,
    },
}

/// Returns whether the error means "no space" (ENOSPC, EDQUOT, EFBIG) rather than a failing disk.
pub(super) fn is_full(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded | io::ErrorKind::FileTooLarge)
}
