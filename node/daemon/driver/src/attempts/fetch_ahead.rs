//! Fetches the data of leases that wait for a slot (rule 28f). Errors are ignored here: the attempt fetches any
//! missing blob again, and reports its own failure.

use rc_node_base::boxed;
use rc_node_model::conventions::blobs_read;
use rc_node_store::blobs::BlobRepository;
use rc_scheduler::{SchedulerView, TaskId};
use std::collections::BTreeMap;
use tokio::task::AbortHandle;

/// The fetches for the leases that this device holds.
#[derive(Debug, Default)]
pub(crate) struct FetchesAhead(BTreeMap<TaskId, AbortHandle>);

impl FetchesAhead {
    /// Starts and stops fetches, so that they match the leases.
    pub(crate) fn follow(&mut self, view: SchedulerView<'_>, blobs: &BlobRepository) {
        for (_, fetch) in self.0.extract_if(.., |task, _| !view.holds(*task)) {
            fetch.abort();
        }

        for task in view.to_fetch_ahead() {
            self.0.entry(task).or_insert_with(|| spawn_fetch(view, blobs, task));
        }
    }
}

/// Starts to fetch the blobs that the payload of a task reads.
fn spawn_fetch(view: SchedulerView<'_>, blobs: &BlobRepository, task: TaskId) -> AbortHandle {
    let submitted = view.record(task).and_then(|record| record.resolve().submitted);
    let hashes = match (view.spec(task), submitted) {
        (Some(spec), Some(submitted)) => blobs_read(&spec.task_type, &submitted.payload),
        _ => Vec::new(),
    };

    let blobs = blobs.clone();
    let fetch = boxed::spawn(async move {
        for hash in hashes {
            drop(blobs.ensure_with_members(hash, None).await);
        }
    });
    fetch.abort_handle()
}
