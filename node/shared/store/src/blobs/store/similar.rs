//! Finds an earlier version of a blob that is about to be fetched, so that only the changed groups travel. Their lists show
//! which groups two blobs have in common. A peer serves any choice of groups.

use super::{BlobStore, OpenBlob};
use crate::blobs::tree::{self, ENTRY_BYTES};
use rc_scheduler::BlobRef;
use std::cmp::Reverse;
use std::sync::Arc;

/// So many of the blobs that were used last are compared, and as many of those with the nearest length.
const CANDIDATES_MAX: usize = 8;

/// A stored blob that has groups of another one.
pub(in crate::blobs) struct SimilarBlob {
    pub(in crate::blobs) opened: OpenBlob,
    /// For the first groups of the other blob, whether this one has them at the same place.
    pub(in crate::blobs) has: Vec<bool>,
}

impl BlobStore {
    /// The blob with the most groups of one that has this list. Blocks.
    pub(in crate::blobs) fn similar(self: &Arc<Self>, blob: BlobRef, list: &[u8]) -> Option<SimilarBlob> {
        // The last group is always fetched, because its sender takes it for the sign of a complete copy.
        let wanted = list.get(..list.len().checked_sub(ENTRY_BYTES)?)?;

        let index = self.index();
        let is_near = |bytes: u64| tree::groups(bytes) > 1 && bytes / 16 < blob.bytes;
        let near = index.blobs.iter().filter(|(_, entry)| is_near(entry.bytes));
        let mut all: Vec<_> =
            near.map(|(hash, it)| (Reverse(it.used), BlobRef { hash: *hash, bytes: it.bytes })).collect();
        drop(index);
        all.sort_unstable();
        if let Some(rest) = all.get_mut(CANDIDATES_MAX..) {
            rest.sort_by_key(|(_, other)| other.bytes.abs_diff(blob.bytes));
        }

        let compare = |(_, other)| {
            let opened = OpenBlob::open(self, other).ok()?;
            let has: Vec<_> = opened
                .list()
                .chunks(ENTRY_BYTES)
                .zip(wanted.chunks(ENTRY_BYTES))
                .map(|(own, its)| own == its)
                .collect();
            has.contains(&true).then_some(SimilarBlob { opened, has })
        };
        let compared = all.into_iter().take(2 * CANDIDATES_MAX).filter_map(compare);
        compared.max_by_key(|similar| similar.has.iter().filter(|has| **has).count())
    }
}
