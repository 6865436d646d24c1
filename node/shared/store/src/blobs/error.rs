//! Errors of the blob store, worded for users.

use rc_node_base::units::show_size;
use rc_scheduler::BlobHash;
use std::io;

/// A blob was not stored, found or read. Blobs already on disk are unaffected.
#[derive(Debug, thiserror::Error)]
pub enum BlobError {
    /// The store's own limit is reached.
    #[error(
        "the blob store is full: {} of {} are kept for open tasks, results and new uploads, and {} more are needed",
        show_size(*.used), show_size(*.limit), show_size(*.asked)
    )]
    Full {
        /// Bytes in use and reserved that do not give way.
        used: u64,
        /// `blobs.max_bytes`.
        limit: u64,
        /// Bytes needed.
        asked: u64,
    },
    /// The disk has too little free space.
    #[error(
        "the disk is nearly full: {} are free, {} are needed, and {} must stay free for the task log",
        show_size(*.free), show_size(*.asked), show_size(rc_node_base::disk_space::BLOB_SPARE_BYTES)
    )]
    NoSpace {
        /// Bytes free, with those of blobs that would give way.
        free: u64,
        /// Bytes needed.
        asked: u64,
    },
    /// Longer than announced or allowed.
    #[error("the data is longer than {}, the room for files on this device; raise --blobs-max-bytes", show_size(*.limit))]
    TooLong {
        /// The limit, bytes.
        limit: u64,
    },
    /// Neither this device nor any peer that answered has the blob.
    #[error("blob {hash} is not on this device, and none of the {asked} devices asked could provide it{why}")]
    Missing {
        /// The blob.
        hash: BlobHash,
        /// Number of devices asked.
        asked: usize,
        /// The peers' answers; may be empty.
        why: String,
    },
    /// The file does not match the blob's hash. It was removed, and the blob is fetched again when needed.
    #[error("blob {0} was damaged on this disk and has been removed")]
    Damaged(BlobHash),
    /// The disk or the source of the bytes failed.
    #[error("{0}")]
    Io(#[from] io::Error),
}

impl BlobError {
    /// Returns whether the only problem is missing space.
    #[must_use]
    pub fn is_full(&self) -> bool {
        match self {
            Self::Full { .. } | Self::NoSpace { .. } => true,
            Self::Io(error) => {
                matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
            }
            _ => false,
        }
    }
}
