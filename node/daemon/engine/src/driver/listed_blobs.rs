//! Chooses the blobs that this device lists in its record, so that tasks come to their data (rule 22d).

use rc_node_runner::warm_state::WarmState;
use rc_node_store::blobs::BlobRepository;
use rc_scheduler::{Capacity, LISTED_BLOBS_MAX};
use std::cmp::Reverse;
use std::collections::BTreeSet;

/// A shorter blob is not worth its place in the record.
const BYTES_MIN: u64 = 1 << 20;
/// The largest blobs are chosen among so many that were used last.
const RECENT: usize = 2 * LISTED_BLOBS_MAX;

/// The list, which is made again only when the store has changed: the record of an idle device stays the same.
#[derive(Debug, Default)]
pub(super) struct ListedBlobs {
    /// The number and the bytes of the blobs in the store when the list was made.
    usage: (usize, u64),
    hashes: BTreeSet<u32>,
}

impl ListedBlobs {
    /// Adds the list and the measured rate to a capacity. Warm processes get up to half of the list.
    pub(super) fn apply(&mut self, blobs: &BlobRepository, warm: &WarmState, capacity: &mut Capacity) {
        let usage = blobs.usage();
        if std::mem::replace(&mut self.usage, (usage.blobs, usage.used)) != self.usage {
            let whole = blobs.holdings().into_iter().filter(|it| it.is_whole);
            self.hashes = choose(whole.map(|it| (it.blob.hash.short(), it.total_bytes)));
        }
        capacity.blobs = warm.keys().borrow().keys().copied().take(LISTED_BLOBS_MAX / 2).collect();
        capacity.blobs.extend(self.hashes.iter().take(LISTED_BLOBS_MAX - capacity.blobs.len()));
        capacity.receive_rate = blobs.receive_rate();
    }
}

/// Chooses among blobs with their lengths, the one that was used last first.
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
