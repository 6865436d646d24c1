//! A batch, a flow or a `map`, with the same methods for each. This is the file that tells the kinds apart.

use super::batch::state::{BatchState, TaskFilter};
use super::batch::{cancel_all, retry_all, view_with_rows};
use super::map::MapJob;
use super::time_left::JobCommands;
use crate::handle::NodeApi;
use crate::operations::ClusterOperations;
use rc_node_model::api::{BatchDone, BatchView};
use rc_node_model::catalog::MAP_JOB_KEPT_AS;
use rc_node_model::job::{JobId, JobRef};
use rc_node_model::map_job::summary;
use rc_node_model::problem::ApiProblem;
use rc_node_model::reports::TaskReport;
use rc_scheduler::{BatchId, Status, TaskId};
use std::collections::BTreeSet;

/// A job as the devices have it now.
pub(crate) struct Job {
    id: BatchId,
    /// Its name and its progress, without rows of tasks.
    pub(crate) view: BatchView,
    map: Option<MapJob>,
}

/// The way to write the results that the cluster holds for a job.
pub(crate) struct FetchLine {
    /// The command line that writes them.
    pub(crate) line: String,
    /// The device on which that line must run.
    pub(crate) device: Option<String>,
}

impl Job {
    /// Collects the state of a job from all devices.
    pub(crate) async fn load<N: NodeApi>(cluster: &ClusterOperations<N>, id: BatchId) -> Result<Self, ApiProblem> {
        let filter = TaskFilter::first(0, &[]);
        let state = BatchState::of(cluster, id, filter).await?;
        let map = MapJob::of(cluster, &state).await?;
        let mut view = match &map {
            Some(map) => map.view(cluster, state.view, filter).await,
            None => state.view,
        };
        view.eta_seconds = commands_of(id, map.as_ref()).seconds_left(cluster, &view).await;
        Ok(Self { id, view, map })
    }

    /// The job of a task, if that job writes its results itself. Sends no request for any other task.
    pub(crate) async fn delivering<N: NodeApi>(cluster: &ClusterOperations<N>, task: &TaskReport) -> Option<Self> {
        let id = JobRef::of(task.spec.as_ref()?).map(task.id)?;
        Self::load(cluster, id.whole()).await.ok()
    }

    /// The jobs for which the cluster may hold results, the oldest first.
    pub(crate) async fn held<N: NodeApi>(cluster: &ClusterOperations<N>) -> Result<BTreeSet<BatchId>, ApiProblem> {
        let (reports, _) = cluster.node().open_of(MAP_JOB_KEPT_AS.to_owned()).await?;
        Ok(reports.iter().filter_map(|report| JobId::of(report).batch()).collect())
    }

    /// The view of the job that is stored as this batch, with the rows that the filter asks for.
    pub(super) async fn show<N: NodeApi>(
        cluster: &ClusterOperations<N>,
        state: BatchState,
        filter: TaskFilter<'_>,
    ) -> Result<BatchView, ApiProblem> {
        let map = MapJob::of(cluster, &state).await?;
        let commands = commands_of(state.found.batch, map.as_ref());
        let mut view = match map {
            Some(map) => map.view(cluster, state.view, filter).await,
            None => view_with_rows(cluster, state, filter.limit).await,
        };
        view.eta_seconds = commands.seconds_left(cluster, &view).await;
        Ok(view)
    }

    /// Cancels all work that has not ended.
    pub(super) async fn cancel<N: NodeApi>(self, cluster: &ClusterOperations<N>) -> Result<BatchDone, ApiProblem> {
        match self.map {
            Some(map) => Ok(map.cancel(cluster, self.view).await),
            None => cancel_all(cluster, self.id).await,
        }
    }

    /// Retries the work that has failed or timed out, and on request the work that was cancelled.
    pub(super) async fn retry<N: NodeApi>(
        self,
        cluster: &ClusterOperations<N>,
        with_cancelled: bool,
    ) -> Result<BatchDone, ApiProblem> {
        match self.map {
            Some(map) => map.retry(cluster, self.view, with_cancelled).await,
            None => Ok(retry_all(cluster, self.id, with_cancelled).await?.0),
        }
    }

    /// Why a retry would be refused now.
    pub(crate) fn why_no_retry(&self) -> Option<String> {
        self.map.as_ref()?.why_no_retry()
    }

    /// The job's tasks in the order of their submission. Only the tasks of a batch have a known status.
    pub(super) async fn tasks<N: NodeApi>(
        &self,
        cluster: &ClusterOperations<N>,
    ) -> Result<Vec<(TaskId, Option<Status>)>, ApiProblem> {
        list_tasks(cluster, self.id, self.map.as_ref()).await
    }

    /// Like [`Self::tasks`], without computing the job's progress first.
    pub(super) async fn tasks_of<N: NodeApi>(
        cluster: &ClusterOperations<N>,
        id: BatchId,
    ) -> Result<Vec<(TaskId, Option<Status>)>, ApiProblem> {
        let map = MapJob::with_batch(cluster, id).await?;
        list_tasks(cluster, id, map.as_ref()).await
    }

    /// The batch that has the user's tasks; `None` if they were all submitted one by one.
    pub(super) fn user_batch(&self) -> Option<BatchId> {
        user_batch(self.id, self.map.as_ref())
    }

    /// For a run of `retry --fresh`, the job with which the user has begun.
    pub(super) fn first_run(&self) -> Option<BatchId> {
        self.map.as_ref()?.first_run
    }

    /// The failed and the detached tasks that the job's last report names.
    pub(super) fn reported_tasks(&self) -> impl Iterator<Item = TaskId> {
        let listed = self.map.iter().flat_map(|map| &map.progress.commands);
        listed.filter_map(|listed| listed.task_id.as_ref()?.parse().ok())
    }

    /// The names of the devices that have completed work according to that report.
    pub(super) fn reported_devices(&self) -> impl Iterator<Item = &String> {
        self.map.iter().flat_map(|map| map.progress.devices.keys())
    }

    /// The number of the last report; 0 for a job without reports.
    pub(crate) fn report_number(&self) -> u32 {
        self.map.as_ref().map_or(0, |map| map.progress.number)
    }

    /// The value of `--jobs`, if the job has reported one.
    pub(super) fn parallel_max(&self) -> Option<u16> {
        self.map.as_ref()?.progress.jobs
    }

    /// The progress in one line, for a message about a failure; `None` before the job's first report.
    pub(crate) async fn summary_after_failure<N: NodeApi>(&self, cluster: &ClusterOperations<N>) -> Option<String> {
        let map = self.map.as_ref().filter(|map| map.progress.number > 0)?;
        // The report with this failure may still be to come.
        let view = BatchView { failed: self.view.failed.max(1), ..self.view.clone() };
        Some(summary(&view, &map.devices(cluster).await))
    }

    /// The way to write the job's results; `None` unless the cluster holds some.
    pub(crate) async fn fetch_line<N: NodeApi>(&self, cluster: &ClusterOperations<N>) -> Option<FetchLine> {
        let map = self.map.as_ref()?;
        Some(FetchLine { line: map.attach_line(cluster, &self.view).await?, device: map.device.clone() })
    }

    /// Whether the job has ended, and has completed work whose results it has not written.
    pub(crate) fn has_unwritten_results(&self) -> bool {
        let is_ahead = |map: &MapJob| self.view.completed > map.progress.completed as usize;
        self.view.is_over() && self.map.as_ref().is_some_and(is_ahead)
    }

    /// Whether new tasks have done the work of all failed ones. An agent repeats a file with a new task, and so does
    /// `--resume`; the failed task then stays failed.
    pub(crate) fn has_replaced_failures(&self) -> bool {
        self.map.is_some() && self.view.completed == self.view.total
    }

    /// Whether a later job can take over the work of this one.
    pub(crate) fn can_be_superseded(&self) -> bool {
        self.map.as_ref().is_some_and(|map| map.progress.label.is_some())
    }

    /// Whether this job is another run of the same command over the files of an `earlier` job.
    pub(crate) fn repeats(&self, earlier: &Self) -> bool {
        let (Some(map), Some(earlier_map)) = (&self.map, &earlier.map) else { return false };
        let resumes = map.progress.resumes && self.view.total >= earlier.view.total;
        map.progress.label == earlier_map.progress.label
            && (resumes || self.view.description == earlier.view.description)
    }
}

fn user_batch(job: BatchId, map: Option<&MapJob>) -> Option<BatchId> {
    map.map_or(Some(job), |map| map.detached().map(|(batch, _)| batch))
}

fn commands_of(job: BatchId, map: Option<&MapJob>) -> JobCommands {
    JobCommands {
        job,
        batch: user_batch(job, map),
        agent: map.and_then(MapJob::agent),
        files_each: map.and_then(|map| map.progress.files_each).map_or(1, |files| files.max(1) as usize),
    }
}

async fn list_tasks<N: NodeApi>(
    cluster: &ClusterOperations<N>,
    job: BatchId,
    map: Option<&MapJob>,
) -> Result<Vec<(TaskId, Option<Status>)>, ApiProblem> {
    let mut tasks = Vec::new();
    if let Some(node) = cluster.node().driver_handle()
        && map.is_some()
    {
        tasks.extend(node.aliases().group(&job.to_string()).await.into_iter().map(|task| (task, None)));
    }

    if let Some(batch) = user_batch(job, map) {
        let BatchState { wanted, found, .. } =
            BatchState::of(cluster, batch, TaskFilter::first(usize::MAX, Status::ALL)).await?;
        tasks.extend(wanted.into_iter().map(|(index, task)| (task, found.statuses[index as usize])));
    }
    Ok(tasks)
}
