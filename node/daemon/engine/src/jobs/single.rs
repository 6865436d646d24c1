//! Retries the [barriers](rc_node_model::flow::PlannedTask::is_barrier) before a single task, which its user does not
//! know of.

use super::MapJob;
use crate::handle::NodeApi;
use crate::operations::ClusterOperations;
use crate::operations::concurrently::each;
use rc_node_model::api::is_bad_end;
use rc_node_model::job::JobRef;
use rc_node_model::problem::ApiProblem;
use rc_node_model::request::head::BarrierMarks;
use rc_scheduler::{Status, TaskId};

impl<N: NodeApi> ClusterOperations<N> {
    /// Retries a task that ended without a result, and the barriers before it. Returns its status after that.
    #[doc(hidden)]
    pub async fn retry_task(&self, task: TaskId) -> Result<Status, ApiProblem> {
        let report = self.node().task(task).await.ok();
        let job = match report.as_ref().and_then(|report| JobRef::of(report.spec.as_ref()?).map(task)) {
            Some(job) => MapJob::with_batch(self, job).await.ok().flatten(),
            None => None,
        };

        let status = self.reopen_task(task).await?;
        retry_barriers(self, task).await;
        if let Some(job) = job {
            job.note_retry(self, task).await?;
        }
        Ok(status)
    }
}

/// Retries the barriers that have ended without a result, as far as this task waits for them.
async fn retry_barriers<N: NodeApi>(cluster: &ClusterOperations<N>, task: TaskId) {
    let mut open = vec![task];
    let mut failed = Vec::new();
    while let Some(id) = open.pop() {
        let Ok(report) = cluster.node().task(id).await else { continue };
        let Some(spec) = report.spec.filter(|spec| spec.batch.is_some()) else { continue };
        let is_barrier = BarrierMarks::of(&spec).barrier.is_some();
        if is_barrier && (is_bad_end(report.status) || report.status == Status::Cancelled) {
            failed.push(id);
        } else if id != task {
            continue;
        }
        open.extend(spec.after);
    }
    each(failed.into_iter().rev(), |barrier| cluster.node().reopen(barrier)).await;
}
