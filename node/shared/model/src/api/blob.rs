//! Blobs in answers.

use rc_node_base::blobs::{BlobRow, BlobStats};
use rc_scheduler::{BlobHash, BlobRef};
use serde::{Deserialize, Serialize};

/// A stored blob.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct BlobView {
    /// The blob's hash.
    pub blob: String,
    /// Length in bytes.
    pub bytes: u64,
    /// Number of tasks on this device that use the blob; only in lists.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tasks: Option<usize>,
    /// Why the blob is on this device, as in `/v1/stores`; or `member` for a part of a directory. Only in lists.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The reason in plain words.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason_text: Option<String>,
}

impl From<BlobRef> for BlobView {
    fn from(blob: BlobRef) -> Self {
        Self { blob: blob.hash.to_string(), bytes: blob.bytes, tasks: None, reason: None, reason_text: None }
    }
}

/// Some blobs.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub struct BlobList {
    /// Their hashes.
    #[cfg_attr(test, schemars(with = "Vec<String>"))]
    pub blobs: Vec<BlobHash>,
}

/// The blobs of a device.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct BlobsView {
    /// Blobs stored on this device, sorted by hash.
    pub blobs: Vec<BlobView>,
    /// Bytes in use, including blobs that are being received.
    pub used: u64,
    /// The limit in bytes.
    pub max_bytes: u64,
    /// Number of blobs that tasks on this device use and that are not stored here yet.
    pub missing: usize,
    /// How often a peer sent other data than the requested blob.
    pub refused: u64,
    /// The longest payload or result of a task, in bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub payload_max_bytes: Option<u64>,
}

impl BlobsView {
    /// Describes a blob store.
    #[must_use]
    pub fn new(rows: &[BlobRow], stats: BlobStats) -> Self {
        let view = |row: &BlobRow| BlobView { tasks: Some(row.tasks), ..row.blob.into() };
        Self {
            blobs: rows.iter().map(view).collect(),
            used: stats.usage.used,
            max_bytes: stats.usage.bytes_max,
            missing: stats.missing,
            refused: stats.refused,
            payload_max_bytes: None,
        }
    }
}
