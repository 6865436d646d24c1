//! Blobs that a task request names, and those that a command uses.

use crate::conventions::blobs_to_name;
use rc_scheduler::{BlobHash, BlobRef};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

/// A blob in a task request: its hash, or the object that the node returned when it was stored.
#[derive(Debug, Clone, Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(untagged, expecting = "this is not the hash of a blob, which `rc-node blob put FILE` prints")]
pub enum BlobRequest {
    /// Only the hash.
    Hash(#[cfg_attr(test, schemars(with = "String"))] BlobHash),
    /// Hash and length; the length is ignored.
    Whole {
        /// The blob's hash.
        #[cfg_attr(test, schemars(with = "String"))]
        blob: BlobHash,
        /// Length in bytes.
        #[serde(default, rename = "bytes")]
        _bytes: u64,
    },
}

impl From<BlobHash> for BlobRequest {
    fn from(hash: BlobHash) -> Self {
        Self::Hash(hash)
    }
}

impl BlobRequest {
    /// Blobs that a command's payload uses and that `named` does not list yet. An invalid payload has none.
    pub(crate) fn of_command(payload: &RawValue, named: &[Self]) -> Vec<Self> {
        let mut hashes = blobs_to_name(payload.get().as_bytes());
        hashes.retain(|hash| named.iter().all(|blob| blob.reference().hash != *hash));
        hashes.into_iter().map(Self::Hash).collect()
    }

    /// The blob without its length, which is looked up when the task is accepted.
    pub(crate) const fn reference(&self) -> BlobRef {
        match self {
            Self::Hash(hash) | Self::Whole { blob: hash, .. } => BlobRef { hash: *hash, bytes: 0 },
        }
    }
}
