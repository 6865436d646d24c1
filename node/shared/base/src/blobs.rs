//! The errors and figures of the blob store, and the blobs that a result names. Both the store and the API use them.

use crate::units::show_size;
use rc_scheduler::{BlobHash, BlobRef, PAYLOAD_BYTES_MAX};
use serde::{Deserialize, Serialize};
use std::io;

/// The directory of a store into which a client on the same device copies a file, which the node then takes as a blob.
pub const DRAFTS_DIR: &str = "drafts";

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
        show_size(*.free), show_size(*.asked), show_size(crate::disks::disk_space::BLOB_SPARE_BYTES)
    )]
    NoSpace {
        /// Bytes free, with those of blobs that would give way.
        free: u64,
        /// Bytes needed.
        asked: u64,
    },
    /// Longer than announced or allowed.
    #[error("the data is longer than {}, the room for files on this device (blobs_max_bytes)", show_size(*.limit))]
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

/// The start of an outcome's body that names blobs; no other body starts like this.
const BODY_MARK: &[u8] = b"{\"blob";

/// The fields of an outcome's body that name blobs. The rest of the body is ignored here.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BodyBlobs {
    /// The whole body, if it was too long for the fact or has private output.
    #[serde(rename = "blob_body", default, skip_serializing_if = "Option::is_none")]
    pub body: Option<BlobRef>,
    /// Number of disks that held that blob when the outcome was reported.
    #[serde(rename = "blob_disks", default, skip_serializing_if = "Option::is_none")]
    pub disks: Option<u32>,
    /// The blobs that the attempt produced.
    #[serde(rename = "blobs", default, skip_serializing_if = "Vec::is_empty")]
    pub made: Vec<BlobRef>,
    /// The same for a task that does not keep its files. These are not copied, and wait for their reader.
    #[serde(rename = "blobs_awaited", default, skip_serializing_if = "Vec::is_empty")]
    pub awaited: Vec<BlobRef>,
}

impl BodyBlobs {
    /// Reads them from an outcome's body, which may have other fields.
    #[must_use]
    pub fn of(body: &[u8]) -> Self {
        if Self::may_be_in(body) { serde_json::from_slice(body).unwrap_or_default() } else { Self::default() }
    }

    /// The body, if it was too long for the fact. It then counts among the files of its task, and is removed with them.
    #[must_use]
    pub fn long_body(&self) -> Option<BlobRef> {
        self.body.filter(|blob| blob.bytes > PAYLOAD_BYTES_MAX as u64)
    }

    /// The body, if only its private output keeps it out of the fact. It lasts as long as the record.
    #[must_use]
    pub fn short_body(&self) -> Option<BlobRef> {
        self.body.filter(|blob| blob.bytes <= PAYLOAD_BYTES_MAX as u64)
    }

    /// Whether a body may name blobs; much faster than reading it.
    #[must_use]
    pub fn may_be_in(body: &[u8]) -> bool {
        body.starts_with(BODY_MARK)
    }
}

/// A row of the blob list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BlobRow {
    /// Hash and length.
    pub blob: BlobRef,
    /// Number of tasks on this device that name it.
    pub tasks: usize,
}

/// Disk usage of a store.
#[derive(Default, Clone, Copy, Debug, PartialEq, Eq)]
pub struct StoreUsage {
    /// Number of blobs on this disk.
    pub blobs: usize,
    /// Bytes of blobs and of reservations for those being fetched.
    pub used: u64,
    /// The limit.
    pub bytes_max: u64,
}

/// Statistics of the blob repository.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct BlobStats {
    /// Disk usage of the store.
    pub usage: StoreUsage,
    /// Blobs that local records need, and that neither this device nor enough others keep.
    pub missing: usize,
    /// Blobs fetched from peers.
    pub fetched: u64,
    /// Bytes of groups that passed the check.
    pub bytes_in: u64,
    /// Times that a peer sent wrong data.
    pub refused: u64,
}

/// Most blobs of one question; further ones are ignored.
pub const ARRIVAL_BLOBS_MAX: usize = 256;

/// The part of some blobs, with the members of lists, that a device has.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct BlobArrival {
    /// The bytes that it has.
    pub bytes_done: u64,
    /// The length of all of them, as far as it is known.
    pub bytes: u64,
    /// Whether it has all of them.
    pub is_complete: bool,
}
