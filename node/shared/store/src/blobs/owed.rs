//! The second copies that a device still owes for a batch which runs before its submit is answered (rule 31a).

use super::repository::BlobRepository;
use rc_node_base::locks::locked;
use rc_scheduler::{BatchId, BlobHash, BlobRef};
use std::collections::hash_map::Entry;
use std::collections::{HashMap, HashSet};
use std::sync::Mutex;

/// The batches whose copies this device is making.
pub(super) type OwedCopyTable = Mutex<HashMap<BatchId, OwedBlobs>>;

#[derive(Default)]
pub(super) struct OwedBlobs {
    all: HashSet<BlobHash>,
    /// The results that the submit has not taken yet.
    results: Vec<BlobRef>,
}

/// The entry of a batch in that table, until it is dropped.
pub struct OwedCopies<'a> {
    table: &'a OwedCopyTable,
    batch: BatchId,
}

impl OwedCopies<'_> {
    /// The results that were added since the last call.
    pub fn take_results(&self) -> Vec<BlobRef> {
        locked(self.table).get_mut(&self.batch).map(|owed| std::mem::take(&mut owed.results)).unwrap_or_default()
    }

    /// The same for the last time: later results are copied before their end is reported.
    pub fn close(self) -> Vec<BlobRef> {
        locked(self.table).remove(&self.batch).unwrap_or_default().results
    }
}

impl Drop for OwedCopies<'_> {
    fn drop(&mut self) {
        locked(self.table).remove(&self.batch);
    }
}

impl BlobRepository {
    /// Notes that this device sees to the copies of a batch with these inputs; `None` if another submit does.
    pub fn owe_copies(&self, batch: BatchId, inputs: &[BlobRef]) -> Option<OwedCopies<'_>> {
        let table = &self.inner().owed;
        let mut batches = locked(table);
        let Entry::Vacant(entry) = batches.entry(batch) else { return None };
        entry.insert(OwedBlobs { all: inputs.iter().map(|blob| blob.hash).collect(), results: Vec::new() });
        Some(OwedCopies { table, batch })
    }

    /// Leaves the copies of results to the submit of their batch; `false` if that is answered, or not on this device.
    pub fn owe_results(&self, batch: BatchId, results: &[BlobRef]) -> bool {
        let mut batches = locked(&self.inner().owed);
        let Some(owed) = batches.get_mut(&batch) else { return false };
        owed.all.extend(results.iter().map(|blob| blob.hash));
        owed.results.extend(results);
        true
    }

    pub(super) fn is_owed(&self, hash: &BlobHash) -> bool {
        locked(&self.inner().owed).values().any(|owed| owed.all.contains(hash))
    }
}
