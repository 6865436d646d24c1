//! Collects the [sample](JobSample) from which the time left of a job is estimated, for the terminal, `jobs` and the page.

use super::batch::state::{BatchState, TaskFilter};
use super::single::is_suspended;
use crate::handle::NodeApi;
use crate::operations::ClusterOperations;
use crate::operations::concurrently::each;
use crate::operations::known_devices::KnownDevices;
use rc_node_base::clock;
use rc_node_model::api::BatchView;
use rc_node_model::job::{JobId, JobKind, JobSample, SampledRun};
use rc_node_model::reasons::PastSuspension;
use rc_node_model::reports::TaskReport;
use rc_scheduler::{BatchId, Status, TaskId};

/// Completed commands that are read, beyond two for each running one.
const SAMPLE_MIN: usize = 8;
const SAMPLE_MAX: usize = 100;
/// Most running tasks of the cluster that are listed.
const RUNNING_MAX: u32 = 1_000;
/// The pace so far is right, and costs no request, once each slot has done this many commands of less than a second each.
const STEADY_ROUNDS: usize = 20;
/// The same for any job with this many ended commands, whose ids would be expensive to list.
const LISTED_MAX: usize = 2_000;

/// Says where the commands of a job are stored.
pub(super) struct JobCommands {
    pub(super) job: BatchId,
    /// The batch that has them; `None` if they are submitted one by one.
    pub(super) batch: Option<BatchId>,
    /// The task that submits them.
    pub(super) agent: Option<TaskId>,
    /// The number of things that the job's view counts for one command.
    pub(super) files_each: usize,
}

impl JobCommands {
    /// The seconds until the job with this view ends. The view has the estimate from the pace so far.
    pub(super) async fn seconds_left<N: NodeApi>(
        &self,
        cluster: &ClusterOperations<N>,
        view: &BatchView,
    ) -> Option<f64> {
        let ended = view.completed + view.failed + view.cancelled + view.forgotten;
        let open = view.total.saturating_sub(ended);
        // The steps of a flow differ, and wait for each other.
        if open == 0 || view.completed == 0 || view.kind == JobKind::Flow.word() {
            return None;
        }

        let placed = [Status::Running, Status::Assigned].map(|status| view.by_status.get(status.word()).unwrap_or(&0));
        let is_quick = view.eta_seconds.is_some_and(|seconds| seconds * (self.files_each as f64) < open as f64);
        if ended / self.files_each > LISTED_MAX || is_quick && ended >= STEADY_ROUNDS * (placed[0] + placed[1]) {
            return view.eta_seconds;
        }

        let sample = self.sample(cluster, open.div_ceil(self.files_each)).await?;
        sample.seconds_left().map(|seconds| (seconds * 10.0).round() / 10.0)
    }

    async fn sample<N: NodeApi>(&self, cluster: &ClusterOperations<N>, open: usize) -> Option<JobSample> {
        let (mut started, _) = cluster.node().list(RUNNING_MAX, vec![Status::Running]).await.ok()?;
        started.retain(|task| JobId::of(task) == JobId::Batch(self.job) && Some(task.id) != self.agent);
        if started.is_empty() {
            return None;
        }

        let count = (SAMPLE_MIN + 2 * started.len()).min(SAMPLE_MAX);
        let mut completed = self.latest_completed(cluster, count).await;
        completed.retain(|task| task.status == Status::Completed && Some(task.id) != self.agent);

        let devices = cluster.names().await;
        let (suspended, running): (Vec<_>, Vec<_>) = started.iter().partition(|task| is_suspended(task));
        Some(JobSample {
            completed: completed.iter().filter_map(|task| run_of(task, &devices)).collect(),
            running: running.into_iter().filter_map(|task| run_of(task, &devices)).collect(),
            suspended: suspended.len(),
            waiting: open.saturating_sub(started.len()),
        })
    }

    /// Up to `count` of the last commands that have completed, and perhaps some others.
    async fn latest_completed<N: NodeApi>(&self, cluster: &ClusterOperations<N>, count: usize) -> Vec<TaskReport> {
        let read = |ids: Vec<TaskId>| each(ids.into_iter(), |task| cluster.node().task(task));
        if let Some(batch) = self.batch {
            let state = BatchState::of(cluster, batch, TaskFilter::first(LISTED_MAX, &[Status::Completed])).await;
            let ids = state.iter().flat_map(|state| state.wanted.iter().rev().take(count).map(|(_, task)| *task));
            return read(ids.collect()).await.into_iter().flatten().collect();
        }

        let Some(node) = cluster.node().driver_handle() else { return Vec::new() };
        let ids = Vec::from_iter(node.aliases().group(&self.job.to_string()).await.into_iter().rev());
        // The newest tasks are still open.
        let mut found = Vec::new();
        for part in ids.chunks(count) {
            found.extend(read(part.to_vec()).await.into_iter().flatten().filter(|it| it.status == Status::Completed));
            if found.len() >= count {
                break;
            }
        }
        found
    }
}

/// `None` for a task whose device has not said when it started.
fn run_of(task: &TaskReport, devices: &KnownDevices) -> Option<SampledRun> {
    let attempt = task.attempt()?;
    let now_ms = clock::now().wall_ms;
    let started_ms = attempt.started_wall_ms.filter(|ms| clock::are_comparable(*ms, now_ms))?;
    let seconds_until = |end_ms: u64| end_ms.saturating_sub(started_ms) as f64 / 1e3;
    let suspended_ms: u64 = PastSuspension::listed(task.cause.as_ref()).iter().map(|past| past.length_ms).sum();

    Some(SampledRun {
        device: attempt.device,
        speed: devices.speed(attempt.device),
        age_seconds: seconds_until(now_ms),
        held_seconds: seconds_until(attempt.finished_wall_ms.unwrap_or(now_ms)),
        suspended_seconds: suspended_ms as f64 / 1e3,
    })
}
