//! The calls of the API that list, show, cancel and retry jobs. They resolve the user's text, and leave the rest to [`Job`].

use super::{BatchState, Job, TaskFilter, legacy};
use crate::handle::NodeApi;
use crate::operations::ClusterOperations;
use crate::operations::concurrently::each;
use crate::operations::task_list::open_statuses;
use rc_node_base::suggest::did_you_mean;
use rc_node_model::api::{BatchDone, BatchView, InvalidRequest, batch_wall_ms, is_bad_end};
use rc_node_model::problem::{ApiProblem, ErrorCode};
use rc_node_model::routes::{BATCH_TASKS_SHOWN_MAX, BatchListQuery, BatchQuery, RetryQuery};
use rc_scheduler::Status;

const LIST_DEFAULT: u32 = 20;
const LIST_MAX: u32 = 200;
const TASKS_DEFAULT: usize = 100;

/// The operations on the jobs of a cluster.
pub struct JobOperations<'a, N> {
    pub(super) cluster: &'a ClusterOperations<N>,
}

impl<'a, N> JobOperations<'a, N> {
    /// Creates the operations for the node of `cluster`.
    pub const fn new(cluster: &'a ClusterOperations<N>) -> Self {
        Self { cluster }
    }
}

impl<N: NodeApi> JobOperations<'_, N> {
    /// The newest batches and flows.
    pub async fn list_batches(&self, query: BatchListQuery) -> Result<Vec<BatchView>, ApiProblem> {
        // The commands that a `map` has detached are part of its job.
        views(self.cluster, query, |view| view.parent_job().is_none()).await
    }

    /// The progress of the batch that `id` means, and some of its tasks.
    pub async fn show_batch(&self, id: &str, query: BatchQuery) -> Result<BatchView, ApiProblem> {
        let limit = query.limit.unwrap_or(TASKS_DEFAULT);
        if !(1..=BATCH_TASKS_SHOWN_MAX).contains(&limit) {
            return Err(InvalidRequest::new("limit", format!("must be 1 to {BATCH_TASKS_SHOWN_MAX}")).into());
        }
        let which = statuses_meant(query.tasks.as_deref().unwrap_or("failed"))?;
        let filter = TaskFilter { which: &which, from: query.from.unwrap_or(0), limit };
        let looked = async { BatchState::of(self.cluster, self.cluster.resolve_batch(id).await?, filter).await };
        let state = match looked.await {
            Ok(looked) => looked,
            Err(none) if &*none.code == ErrorCode::NoBatch.word() => {
                return legacy::view(self.cluster, id, &which, limit).await?.ok_or(none);
            }
            Err(error) => return Err(error),
        };
        Job::show(self.cluster, state, filter).await
    }

    /// Cancels the tasks that have not ended, of the batch that `id` means.
    pub async fn cancel_batch(&self, id: &str) -> Result<BatchDone, ApiProblem> {
        let job = Job::load(self.cluster, self.last_run_of(id).await?).await?;
        job.cancel(self.cluster).await
    }

    /// Retries failed and timed-out tasks; cancelled ones only on request, because cancelling was intended.
    pub async fn retry_batch(&self, id: &str, query: RetryQuery) -> Result<BatchDone, ApiProblem> {
        let job = Job::load(self.cluster, self.last_run_of(id).await?).await?;
        job.retry(self.cluster, query.cancelled).await
    }
}

/// The statuses that a word for some tasks of a batch stands for.
fn statuses_meant(word: &str) -> Result<Vec<Status>, InvalidRequest> {
    Ok(match word {
        "failed" => Status::ALL.iter().copied().filter(|status| is_bad_end(*status)).collect(),
        "cancelled" => vec![Status::Cancelled],
        "open" => open_statuses(),
        "all" => Status::ALL.to_vec(),
        "none" => Vec::new(),
        other => {
            let allowed = did_you_mean(other, &["failed", "cancelled", "open", "all", "none"]);
            let message = format!("{other:?} is unknown; {allowed}");
            return Err(InvalidRequest::new("tasks", message));
        }
    })
}

/// The newest batches for which `which` is true.
pub(super) async fn views<N: NodeApi>(
    cluster: &ClusterOperations<N>,
    query: BatchListQuery,
    which: impl Fn(&BatchView) -> bool,
) -> Result<Vec<BatchView>, ApiProblem> {
    let limit = query.limit.unwrap_or(LIST_DEFAULT);
    if !(1..=LIST_MAX).contains(&limit) {
        return Err(InvalidRequest::new("limit", format!("must be 1 to {LIST_MAX}")).into());
    }

    let batches = cluster.newest_batches().await?;
    // The id of a batch that was submitted with a key does not contain its time, so all of those are loaded, and of the
    // others the newest.
    let (keyed, timed): (Vec<_>, Vec<_>) = batches.iter().copied().partition(|batch| batch_wall_ms(*batch) == 0);
    let batches = &batches;
    let view = |batch| async move {
        // A batch that was deleted in the meantime is left out, and so is a run of `retry --fresh` beside its job.
        let job = Job::load(cluster, batch).await.ok()?;
        let is_retry = job.first_run().is_some_and(|first| batches.contains(&first));
        (!is_retry).then_some(job.view)
    };

    let mut views: Vec<_> = each(keyed.into_iter(), view).await.into_iter().flatten().filter(&which).collect();
    let enough = views.len() + limit as usize;
    for batch in timed {
        views.extend(view(batch).await.filter(&which));
        if views.len() >= enough {
            break;
        }
    }

    // RFC 3339 timestamps sort by time.
    views.sort_by(|a, b| b.submitted_at.cmp(&a.submitted_at));
    views.truncate(limit as usize);
    Ok(views)
}
