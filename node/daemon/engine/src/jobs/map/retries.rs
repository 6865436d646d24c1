//! Joins the runs of `retry --fresh` to the job that they mend. Each run counts the files of the next one in place of its
//! failures, and only the last run can be cancelled or retried.

use super::{MapJob, count};
use crate::handle::NodeApi;
use crate::jobs::JobOperations;
use crate::jobs::batch::state::{BatchState, TaskFilter};
use crate::operations::ClusterOperations;
use rc_node_model::api::{BatchTaskView, BatchView};
use rc_node_model::map_job::MapProgress;
use rc_node_model::problem::ApiProblem;
use rc_scheduler::{BatchId, Status};

/// Takes up to so many files that have ended without a result out of the counts, the failed ones first.
fn forget_failures(view: &mut BatchView, mut files: usize) {
    for status in [Status::Failed, Status::Timeout, Status::Cancelled] {
        let Some(counted) = view.by_status.get_mut(status.word()) else { continue };
        let taken = files.min(*counted);
        *counted -= taken;
        files -= taken;

        view.total -= taken;
        if status == Status::Cancelled {
            view.cancelled -= taken;
        } else {
            view.failed -= taken;
        }
    }
    view.by_status.retain(|_, counted| *counted > 0);
}

impl MapJob {
    /// The id of the job that this run belongs to.
    pub(super) fn whole(&self) -> BatchId {
        self.first_run.unwrap_or(self.id)
    }

    pub(super) async fn hand_failures_to<N: NodeApi>(
        self,
        cluster: &ClusterOperations<N>,
        next: BatchId,
    ) -> Result<(), ApiProblem> {
        let number = self.progress.number + 1;
        let progress = MapProgress { number, is_last: true, mended_by: Some(next.to_string()), ..self.progress };
        JobOperations::new(cluster).report_map_job(&self.id.to_string(), progress).await.map(drop)
    }

    /// The run that has taken over the failed files of this one, with the view of its own tasks.
    pub(super) async fn next_run<N: NodeApi>(
        &self,
        cluster: &ClusterOperations<N>,
        filter: TaskFilter<'_>,
    ) -> Option<(Self, BatchView)> {
        // Ids begin with the time, so this rules out a circle.
        let id = self.progress.mended_by.as_ref()?.parse().ok().filter(|next| *next > self.id)?;
        let state = BatchState::of(cluster, id, filter).await.ok()?;
        Some((Self::of(cluster, &state).await.ok()??, state.view))
    }

    /// Replaces the failures in the counts and the rows of this run by the files of the next one.
    pub(super) async fn add_next_run<N: NodeApi>(
        &self,
        cluster: &ClusterOperations<N>,
        view: &mut BatchView,
        rows: &mut Vec<BatchTaskView>,
        filter: TaskFilter<'_>,
    ) {
        let Some((next, own)) = self.next_run(cluster, filter).await else { return };
        let retried = Box::pin(next.view(cluster, own, filter)).await;

        forget_failures(view, retried.total);
        for (word, files) in &retried.by_status {
            count(view, word, *files);
        }
        view.eta_seconds = retried.eta_seconds;
        view.more |= retried.more;

        rows.retain(|row| row.status() == Some(Status::Completed));
        rows.extend(retried.tasks);
    }
}

impl<N: NodeApi> JobOperations<'_, N> {
    /// A batch, and then its runs of `retry --fresh` in their order.
    pub(in crate::jobs) async fn runs_of(&self, batch: BatchId) -> Vec<BatchId> {
        let mut runs = vec![batch];
        let mut run = MapJob::with_batch(self.cluster, batch).await.ok().flatten();
        while let Some(earlier) = run {
            run = earlier.next_run(self.cluster, TaskFilter::first(0, &[])).await.map(|(next, _)| next);
            runs.extend(run.as_ref().map(|next| next.id));
        }
        runs
    }

    /// The run that has the open and the failed tasks of the only job that `id` means.
    pub(in crate::jobs) async fn last_run_of(&self, id: &str) -> Result<BatchId, ApiProblem> {
        let batch = self.cluster.resolve_own_batch(id).await?;
        Ok(self.runs_of(batch).await.pop().unwrap_or(batch))
    }
}
