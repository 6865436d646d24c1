//! Keeps the copy of a result until the outcome that names it arrives. The holder reports that outcome only after the
//! copy, and counts this disk in it.
//!
//! For example, tasks A and B have the same result, and the copy for B arrives. A's record then claims the blob, which
//! ends its protection as a new blob, and A's user removes it. Only the pin for B keeps it on this disk.

use super::BlobStore;
use super::index::{BlobIndex, RECENT_COPY, StoreTime};
use crate::blobs::refs::{ClaimKind, TaskStage};
use rc_scheduler::{BlobHash, TaskId};
use std::collections::BTreeSet;

/// The pinned results of one task that its record does not name yet.
#[derive(Debug, Default)]
pub(super) struct ExpectedResults {
    blobs: BTreeSet<BlobHash>,
    /// The outcome may never come, because its holder has died or was too late.
    until: StoreTime,
}

impl BlobStore {
    /// Pins the copies of a task's results until its record claims them.
    pub(in crate::blobs) fn expect_results(&self, task: TaskId, blobs: &[BlobHash]) {
        let mut index = self.index();
        let mut expected = index.expected.remove(&task).unwrap_or_default();
        let now = index.now();
        expected.until = index.after(now, RECENT_COPY);
        for hash in blobs {
            if !index.is_result_of(task, hash) && expected.blobs.insert(*hash) {
                index.pin(*hash);
            }
        }

        if !expected.blobs.is_empty() {
            index.expected.insert(task, expected);
        }
    }
}

impl BlobIndex {
    fn is_result_of(&self, task: TaskId, hash: &BlobHash) -> bool {
        self.refs.blobs.get(hash).is_some_and(|claims| claims.tasks.contains(&(ClaimKind::Result, task)))
    }

    /// Unpins the results that the changed record of a task claims, and all of them if its files are removed.
    pub(super) fn unpin_arrived_results(&mut self, task: TaskId) {
        let Some(mut expected) = self.expected.remove(&task) else { return };
        let is_removed = self.refs.tasks.get(&task).is_some_and(|blobs| blobs.stage == TaskStage::Removed);
        let arrived: Vec<_> =
            expected.blobs.extract_if(.., |hash| is_removed || self.is_result_of(task, hash)).collect();
        arrived.iter().for_each(|hash| self.unpin(hash));

        if !expected.blobs.is_empty() {
            self.expected.insert(task, expected);
        }
    }

    /// Unpins the results whose outcomes are overdue.
    pub(super) fn unpin_overdue_results(&mut self) {
        let now = self.now();
        let overdue: Vec<_> = self.expected.extract_if(|_, expected| expected.until <= now).collect();
        overdue.iter().flat_map(|(_, expected)| &expected.blobs).for_each(|hash| self.unpin(hash));
    }
}
