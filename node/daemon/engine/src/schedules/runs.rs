//! Finds out how the runs in a schedule's log stand, and stops them.

use super::log::ScheduleLog;
use crate::handle::NodeApi;
use crate::jobs::{BatchState, TaskFilter, cancel_all};
use crate::operations::ClusterOperations;
use crate::operations::concurrently::each;
use crate::operations::task_list::open_statuses;
use rc_node_base::calendar::timestamp::known;
use rc_node_base::clock;
use rc_node_model::api::{DeviceNames, ScheduleRunView};
use rc_node_model::capabilities::CHECKPOINT_CAPABILITY;
use rc_node_model::catalog::{ScheduleRun, ScheduleSpec};
use rc_node_model::problem::ApiProblem;
use rc_node_model::reasons::optional_words;
use rc_node_model::reports::TaskReport;
use rc_node_model::states::SkippedRun;
use rc_scheduler::schedule::{Overlap, RunStanding};
use rc_scheduler::{BatchId, Status, TaskId};

/// Most open tasks of a run that are asked why they wait.
const ASKED_MAX: usize = 1_000;
/// Most characters of a cause that the log keeps for each run.
const CAUSE_CHARS_MAX: usize = 300;
/// The status of a run that no device knows.
const UNKNOWN: &str = "unknown";
/// For so long, such a run may be stored on devices that are away. Then it counts as purged.
const UNKNOWN_MS_MAX: u64 = 86_400_000;

/// An entry of the log, with what the devices that answer know about it.
pub(super) struct SeenRun {
    pub(super) run: ScheduleRun,
    pub(super) standing: RunStanding,
    pub(super) view: ScheduleRunView,
    /// Its tasks that have not ended, in their order.
    open: Vec<TaskId>,
}

impl SeenRun {
    /// An entry as the log has it.
    fn logged(run: ScheduleRun) -> Self {
        let skipped = run.skipped.as_ref().map(|(status, why)| (status.word().to_owned(), why.clone()));
        // Unless more is known: an ended run is purged some day.
        let (status, detail) = skipped.or_else(|| run.end.clone()).unwrap_or((UNKNOWN.to_owned(), String::new()));
        let view = ScheduleRunView {
            due_at: run.due_ms.and_then(known),
            at: known(run.at_ms),
            status,
            task_id: run.task.clone(),
            batch_id: run.batch.clone(),
            device: None,
            detail: Some(detail).filter(|detail| !detail.is_empty()),
            cause: None,
            was_going: false,
        };
        Self { run, standing: RunStanding::Ended, view, open: Vec::new() }
    }

    /// Whether the log or a device has told its state.
    pub(super) fn is_known(&self) -> bool {
        !matches!(self.view.status.as_str(), UNKNOWN)
    }

    fn is_working(&self) -> bool {
        self.standing == RunStanding::Running && Status::from_word(&self.view.status) != Some(Status::Assigned)
    }

    /// Asks for the state of an entry's task or batch.
    pub(super) async fn of<N: NodeApi>(cluster: &ClusterOperations<N>, spec: &ScheduleSpec, run: ScheduleRun) -> Self {
        let mut seen = Self::logged(run);
        // Its tasks would only say that they were cancelled.
        if seen.view.status == SkippedRun::Missed.word() {
            return seen;
        }

        let is_current = seen.run.at_ms >= spec.begun_ms;
        if let Some(Ok(task)) = seen.run.task.as_ref().map(|task| task.parse())
            && let Ok(report) = cluster.node().task(task).await
        {
            seen.standing = standing(&report, is_current);
            seen.view.status = report.status.word().to_owned();
            seen.open = vec![task];
            seen.describe(cluster, report).await;
        } else if let Some(Ok(batch)) = seen.run.batch.as_ref().map(|batch| batch.parse()) {
            seen.read_batch(cluster, batch, is_current).await;
        }
        seen
    }

    async fn describe<N: NodeApi>(&mut self, cluster: &ClusterOperations<N>, report: TaskReport) {
        let names = cluster.names().await;
        self.view.device = report.device.map(|device| names.name(device));
        self.view.cause = if report.error.is_none() { report.cause } else { None };
        self.view.detail = report.error.map(|(class, message)| format!("{class}: {message}")).or(report.detail);
    }

    async fn read_batch<N: NodeApi>(&mut self, cluster: &ClusterOperations<N>, batch: BatchId, is_current: bool) {
        let open = open_statuses();
        let Ok(state) = BatchState::of(cluster, batch, TaskFilter::first(ASKED_MAX, &open)).await else { return };
        let counts = &state.view;
        let mut status = match counts.is_over() {
            false => Status::Running,
            true if counts.failed > 0 => Status::Failed,
            true if counts.cancelled > 0 => Status::Cancelled,
            true => Status::Completed,
        };

        let mut detail = format!("{} of {} tasks completed", counts.completed, counts.total);
        if !counts.is_over() {
            let asked = each(state.wanted.clone().into_iter(), |(_, task)| cluster.node().task(task));
            let reports: Vec<_> = asked.await.into_iter().flatten().collect();
            self.open = reports.iter().map(|report| report.id).collect();
            // The batch is open, whatever its tasks have said a moment later.
            let unasked = if counts.more { RunStanding::Waiting } else { RunStanding::Follows };
            self.standing = RunStanding::of_run(reports.iter().map(|it| standing(it, is_current)).chain([unasked]));

            if let Some(first) = reports.iter().find(|report| standing(report, is_current) == self.standing)
                && let Some(why) = optional_words(first.cause.as_ref(), first.detail.as_ref())
                && self.standing == RunStanding::Stranded
            {
                status = Status::Pending;
                detail = format!("{detail}; {why}");
            }
        }

        self.view.status = status.word().to_owned();
        self.view.detail = Some(detail);
    }

    /// The reason why it waits or has failed, if one is known.
    pub(super) fn why(&self) -> Option<String> {
        optional_words(self.view.cause.as_ref(), self.view.detail.as_ref()).map(|why| why.to_string())
    }
}

fn standing(report: &TaskReport, is_current: bool) -> RunStanding {
    let saves = report.spec.as_ref().is_some_and(|spec| spec.required_permissions.contains(CHECKPOINT_CAPABILITY));
    RunStanding::of_task(report.status, report.reason, is_current && saves && !report.attempts.is_empty())
}

/// The runs of a log, oldest first. Asks only about those whose end is not noted, and about the last one, which a user
/// may have retried.
pub(super) async fn seen_runs<N: NodeApi>(
    cluster: &ClusterOperations<N>,
    spec: &ScheduleSpec,
    log: &ScheduleLog,
) -> Vec<SeenRun> {
    let last = log.runs.iter().rposition(|run| run.skipped.is_none());
    each(log.runs.clone().into_iter().enumerate(), |(at, run)| async move {
        if run.end.is_none() || Some(at) == last { SeenRun::of(cluster, spec, run).await } else { SeenRun::logged(run) }
    })
    .await
}

/// Cancels the runs that give way to a new one.
pub(super) async fn make_way<N: NodeApi>(
    cluster: &ClusterOperations<N>,
    runs: &mut [SeenRun],
    overlap: Overlap,
) -> Result<(), ApiProblem> {
    for seen in runs {
        if !seen.standing.gives_way(overlap) {
            continue;
        }

        if let Some(node) = cluster.node().driver_handle()
            && seen.standing == RunStanding::Stranded
        {
            // Its device may only be out of reach.
            for task in seen.open.iter().rev() {
                node.driver().withdraw(*task).await?;
            }
        } else if let Some(Ok(task)) = seen.run.task.as_ref().map(|task| task.parse()) {
            cluster.node().cancel(task).await?;
        } else if let Some(Ok(batch)) = seen.run.batch.as_ref().map(|batch| batch.parse()) {
            cancel_all(cluster, batch).await?;
        }

        // Otherwise runs that replace each other before they start would never be a trouble.
        if seen.standing == RunStanding::Stranded || seen.run.due_ms.is_some() && !seen.is_working() {
            let why = seen.why().map_or_else(String::new, |why| format!(": {why}"));
            seen.view.detail = Some(format!("it still waited for a device when the next run came{why}"));
            seen.view.cause = None;
            seen.standing = RunStanding::Ended;
            SkippedRun::Missed.word().clone_into(&mut seen.view.status);
        }
    }
    Ok(())
}

/// The entries for the log, with the ends that were seen.
pub(super) fn with_ends(runs: Vec<SeenRun>) -> Vec<ScheduleRun> {
    let entry = |seen: SeenRun| {
        let is_forgotten = || seen.run.at_ms.saturating_add(UNKNOWN_MS_MAX) < clock::now().wall_ms;
        let is_over = seen.standing == RunStanding::Ended && (seen.is_known() || is_forgotten());
        let has_ended = is_over && seen.run.skipped.is_none();
        let why = seen.why().unwrap_or_default().chars().take(CAUSE_CHARS_MAX).collect();
        ScheduleRun { end: has_ended.then_some((seen.view.status, why)), ..seen.run }
    };
    runs.into_iter().map(entry).collect()
}
