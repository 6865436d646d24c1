//! Shows and retries a single task. A retry also reaches the task's job: it reopens the
//! [barriers](rc_node_model::flow::PlannedTask::is_barrier) of a flow, and makes a `map` hold the new result.

use super::map::MapJob;
use crate::handle::NodeApi;
use crate::jobs::JobOperations;
use crate::operations::ClusterOperations;
use crate::operations::concurrently::each;
use crate::operations::known_devices::KnownDevices;
use rc_node_base::clock;
use rc_node_model::api::{JobView, TaskView, is_bad_end};
use rc_node_model::job::{JobKind, JobRef, seconds_left};
use rc_node_model::problem::ApiProblem;
use rc_node_model::reports::TaskReport;
use rc_node_model::task::removal::files_removed;
use rc_node_model::task::request::head::BarrierMarks;
use rc_scheduler::{Status, TaskId};

impl<N: NodeApi> JobOperations<'_, N> {
    /// Retries a task that ended without a result, and the barriers before it. Returns its status after that.
    pub async fn retry_task(&self, task: TaskId) -> Result<Status, ApiProblem> {
        let report = self.cluster.node().task(task).await.ok();
        let job = match report.as_ref().and_then(|report| JobRef::of(report.spec.as_ref()?).map(task)) {
            Some(job) => MapJob::with_batch(self.cluster, job).await.ok().flatten(),
            None => None,
        };

        let status = reopen_task(self.cluster, task).await?;
        retry_barriers(self.cluster, task).await;
        if let Some(job) = job {
            job.note_retry(self.cluster, task).await?;
        }
        Ok(status)
    }
}

/// Retries a task, unless its files were removed.
pub(super) async fn reopen_task<N: NodeApi>(
    cluster: &ClusterOperations<N>,
    task: TaskId,
) -> Result<Status, ApiProblem> {
    if cluster.node().task(task).await.is_ok_and(|report| report.are_files_removed()) {
        return Err(files_removed(task));
    }
    Ok(cluster.node().reopen(task).await?)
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

pub(super) fn is_suspended(task: &TaskReport) -> bool {
    task.cause.as_ref().is_some_and(|cause| cause.suspension().is_some())
}

/// The row of a task in the list of jobs.
pub(super) fn single_row(task: &TaskReport, names: &KnownDevices) -> JobView {
    let view = TaskView::new(task, names);
    let share = task.progress.map(|percent| f64::from(percent) / 100.0);
    let started_ms = task.attempt().and_then(|attempt| attempt.started_wall_ms).filter(|ms| *ms > 0);
    let seconds = started_ms.map(|ms| clock::now().wall_ms.saturating_sub(ms) as f64 / 1e3);

    let mut row = JobView::default();
    row.id = view.task_id;
    row.kind = JobKind::Task.word().to_owned();
    row.name = view.name;
    row.command = view.command.or(view.task_type);
    row.by_status.insert(view.status, 1);
    row.suspended = is_suspended(task).into();
    row.progress = if task.status == Status::Completed { Some(1.0) } else { share };
    row.eta_seconds = share.zip(seconds).and_then(|(share, seconds)| seconds_left(share, 1.0 - share, seconds));
    row.devices.extend(view.device.filter(|_| task.status != Status::Pending));
    row.submitted_at = view.submitted_at;
    row
}
