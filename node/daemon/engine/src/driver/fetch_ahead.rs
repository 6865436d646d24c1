//! Fetches the data of leases that wait for a slot (rule 28f). An attempt fetches again what has not arrived, and
//! reports any failure.

use rc_node_base::boxed;
use rc_node_model::conventions::blobs_read;
use rc_node_store::blobs::BlobRepository;
use rc_scheduler::{SchedulerView, TaskId};
use std::collections::BTreeMap;
use tokio::task::AbortHandle;

/// The fetches for the leases that this device holds.
#[derive(Debug, Default)]
pub(super) struct FetchesAhead(BTreeMap<TaskId, AbortHandle>);

impl FetchesAhead {
    /// Starts and stops fetches, so that they match the leases.
    pub(super) fn follow(&mut self, view: SchedulerView<'_>, blobs: &BlobRepository) {
        self.0.extract_if(.., |task, _| !view.holds(*task)).for_each(|(_, fetch)| fetch.abort());

        for task in view.to_fetch_ahead() {
            self.0.entry(task).or_insert_with(|| {
                let submitted = view.record(task).and_then(|record| record.resolve().submitted);
                let read =
                    view.spec(task).zip(submitted).map(|(spec, fact)| blobs_read(&spec.task_type, &fact.payload));
                let blobs = blobs.clone();
                let fetch = boxed::spawn(async move {
                    for hash in read.unwrap_or_default() {
                        drop(blobs.ensure_with_members(hash, None).await);
                    }
                });
                fetch.abort_handle()
            });
        }
    }
}
