//! Chooses the blobs that this device lists in its record, so that tasks are placed near their data (rule 22d).

use rc_node_runner::warm_state::WarmState;
use rc_node_store::blobs::BlobRepository;
use rc_scheduler::{Capacity, LISTED_BLOBS_MAX};
use std::cmp::Reverse;
use std::collections::BTreeSet;

/// Smaller blobs are not worth their space in the record.
const BYTES_MIN: u64 = 1 << 20;
/// The largest blobs are chosen among this number of most recently used blobs.
const RECENT: usize = 2 * LISTED_BLOBS_MAX;

/// The list of blobs. It is rebuilt only when the store has changed, so that the record of an idle device stays the
/// same.
#[derive(Debug, Default)]
pub(crate) struct ListedBlobs {
    /// The number of blobs in the store when the list was built.
    store_blobs: usize,
    /// The bytes in the store at that time.
    store_bytes: u64,
    hashes: BTreeSet<u32>,
}

impl ListedBlobs {
    /// Adds the list, and the rate at which this device receives blobs, to a capacity. Up to half of the list is used for
    /// the keys of warm processes, which attract tasks in the same way as blobs.
    pub(crate) fn apply(&mut self, blobs: &BlobRepository, warm: &WarmState, capacity: &mut Capacity) {
        let usage = blobs.usage();
        if usage.blobs != self.store_blobs || usage.used != self.store_bytes {
            self.store_blobs = usage.blobs;
            self.store_bytes = usage.used;
            let whole = blobs.holdings().into_iter().filter(|holding| holding.is_whole);
            self.hashes = choose(whole.map(|holding| (holding.blob.hash.short(), holding.total_bytes)));
        }

        capacity.blobs = warm.keys().borrow().keys().copied().take(LISTED_BLOBS_MAX / 2).collect();
        capacity.blobs.extend(self.hashes.iter().take(LISTED_BLOBS_MAX - capacity.blobs.len()));
        capacity.receive_rate = blobs.receive_rate();
    }
}

/// Chooses the blobs to list. `blobs` yields the short hash and the size of each blob, the most recently used first.
fn choose(blobs: impl Iterator<Item = (u32, u64)>) -> BTreeSet<u32> {
    let mut recent: Vec<_> = blobs.filter(|(_, bytes)| *bytes >= BYTES_MIN).take(RECENT).collect();
    recent.sort_by_key(|(_, bytes)| Reverse(*bytes));
    recent.into_iter().take(LISTED_BLOBS_MAX).map(|(hash, _)| hash).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_largest_of_the_recent_blobs_are_listed() {
        let small = (1_000..2_000).map(|hash| (hash, BYTES_MIN - 1));
        let older_and_larger = (0..100).map(|hash| (hash, BYTES_MIN + u64::from(hash)));
        assert_eq!(choose(small.chain(older_and_larger)), (32..64).collect());
    }
}
