//! Lists what users have started, with one row for each job however many tasks it has, and finds the tasks of a job.

use super::{BatchState, MapJob, TaskFilter, as_map_job};
use crate::handle::NodeApi;
use crate::operations::ClusterOperations;
use crate::operations::concurrently::each;
use crate::operations::known_devices::KnownDevices;
use crate::operations::task_list::open_statuses;
use rc_node_base::clock;
use rc_node_base::text::mentions;
use rc_node_driver::attempts::private_output::hides_errors;
use rc_node_model::api::{DeviceNames, JobOverview, JobView, TaskView};
use rc_node_model::catalog::{MAP_JOB_KEPT_AS, only_stores};
use rc_node_model::job::{JobId, JobKind, seconds_left};
use rc_node_model::problem::ApiProblem;
use rc_node_model::reasons::{JobRemarks, PastSuspension, Repetition};
use rc_node_model::reports::TaskReport;
use rc_node_model::routes::JobListQuery;
use rc_scheduler::service::is_replica;
use rc_scheduler::{BatchId, Status, TaskId};
use std::collections::BTreeSet;

/// Most batches in a list, and most single tasks: of open jobs, and of ended ones.
const OPEN_MAX: usize = 30;
const ENDED_MAX: usize = 5;
/// Most tasks that are asked for: with a device, and others.
const LEASED_MAX: u32 = 1_000;
const NEWEST_MAX: u32 = 100;
/// The tasks of an ended job whose devices stand for all.
const SAMPLE_MAX: usize = 30;

/// At most `count` tasks, each with the number of its neighbours that it stands for. The place among those varies, or
/// devices that take turns would be missed.
pub(super) fn sample(tasks: &[TaskId], count: usize) -> impl Iterator<Item = (TaskId, usize)> {
    tasks.chunks(tasks.len().div_ceil(count).max(1)).map(|chunk| {
        let [low, high, ..] = *blake3::hash(&chunk[0].0).as_bytes();
        (chunk[usize::from(u16::from_le_bytes([low, high])) % chunk.len()], chunk.len())
    })
}

fn is_suspended(task: &TaskReport) -> bool {
    task.cause.as_ref().is_some_and(|cause| cause.suspension().is_some())
}

fn single_row(task: &TaskReport, names: &KnownDevices) -> JobView {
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

impl<N: NodeApi> ClusterOperations<N> {
    /// The open jobs, or the last ended ones with all maps whose results wait; the newest first.
    #[doc(hidden)]
    pub async fn list_jobs(&self, JobListQuery { ended, .. }: JobListQuery) -> Result<Vec<JobView>, ApiProblem> {
        Ok(self.find_jobs(ended, NEWEST_MAX).await?.jobs)
    }

    /// Both lists. It searches further than a page that asks again and again should.
    #[doc(hidden)]
    pub async fn job_overview(&self) -> Result<JobOverview, ApiProblem> {
        let mut overview = self.find_jobs(false, LEASED_MAX).await?;
        let ended = self.find_jobs(true, LEASED_MAX).await?;

        overview.jobs.retain(|row| ended.jobs.iter().all(|other| other.id != row.id));
        overview.jobs.extend(ended.jobs);
        overview.is_cut |= ended.is_cut;
        Ok(overview)
    }

    /// Finds the open or the `ended` jobs through so many of the newest tasks.
    async fn find_jobs(&self, ended: bool, tasks_max: u32) -> Result<JobOverview, ApiProblem> {
        let node = self.node();
        let names = self.names().await;
        let ends = Status::ALL.iter().copied().filter(|status| status.is_terminal());
        let (which, most) = if ended { (ends.collect(), ENDED_MAX) } else { (open_statuses(), OPEN_MAX) };
        let (mut tasks, _) = node.list(tasks_max, which).await?;
        // A `map` has such a task while it runs, and while its results wait.
        let (maps, _) = node.open_of(MAP_JOB_KEPT_AS.to_owned()).await?;
        let open_maps = BTreeSet::from_iter(maps.iter().filter_map(|task| JobId::of(task).batch()));

        // The tasks of one large job would hide all others.
        let mut is_cut = tasks.len() >= tasks_max as usize;
        let mut hidden = Vec::new();
        if is_cut {
            hidden.extend(self.newest_batches().await?.into_iter().take(2 * ENDED_MAX));
            if !ended {
                let (leased, _) = node.list(LEASED_MAX, vec![Status::Assigned, Status::Running]).await?;
                tasks = leased.into_iter().chain(maps).chain(tasks).collect();
            }
        }
        let mut seen = BTreeSet::new();
        tasks.retain(|task| seen.insert(task.id) && !task.spec.as_ref().is_some_and(is_replica));
        tasks.sort_by_key(|task| task.status != Status::Running);

        let jobs: Vec<_> = tasks.iter().map(|task| JobId::of(task).batch()).collect();
        let mut seen = BTreeSet::new();
        let mut batches = Vec::from_iter(jobs.iter().flatten().copied().chain(hidden).filter(|id| seen.insert(*id)));
        is_cut |= batches.len() > most.max(3 * ENDED_MAX);
        batches.truncate(most.max(3 * ENDED_MAX));
        if ended {
            batches.extend(&open_maps - &BTreeSet::from_iter(batches.iter().copied()));
        }
        let found = each(batches.clone().into_iter(), |batch| self.batch_row(batch, ended)).await;

        let tasks_of = |job| tasks.iter().zip(&jobs).filter(move |(_, of)| **of == job).map(|(task, _)| task);
        let mut singles = tasks_of(None).filter(|task| !only_stores(task));
        let mut rows: Vec<_> = singles.by_ref().take(most).map(|task| single_row(task, &names)).collect();
        is_cut |= singles.next().is_some();
        for (batch, row) in batches.into_iter().zip(found) {
            let Some(mut row) = row else {
                // The commands of a `map` that was killed outlast their job.
                let left = tasks_of(Some(batch)).filter(|task| task.status == Status::Running);
                rows.extend(left.take(most).map(|task| single_row(task, &names)));
                continue;
            };

            let working =
                tasks_of(Some(batch)).filter(|task| matches!(task.status, Status::Assigned | Status::Running));
            row.devices.extend(working.filter_map(|task| Some(names.name(task.device?))));
            row.suspended = tasks_of(Some(batch)).filter(|task| is_suspended(task)).count();
            // The runs of `retry --fresh` share a row.
            if rows.iter().all(|known| known.id != row.id) {
                rows.push(row);
            }
        }

        rows.sort_by(|a, b| b.submitted_at.cmp(&a.submitted_at));
        if ended && rows.len() > ENDED_MAX {
            let older = rows.split_off(ENDED_MAX);
            is_cut |= older.iter().any(|row| row.fetch_line.is_none());
            rows.extend(older.into_iter().filter(|row| row.fetch_line.is_some()));
        }

        let mut overview = JobOverview::default();
        overview.jobs = rows;
        overview.is_cut = is_cut;
        Ok(overview)
    }

    /// The row of a batch or of the job that it mends, if it is a job of its own and `is_over` applies.
    async fn batch_row(&self, mut batch: BatchId, is_over: bool) -> Option<JobView> {
        let (mut map, mut view) = as_map_job(self, batch).await.ok()?;
        if let Some(job) = map.as_ref().and_then(|run| run.first_run)
            && let Ok(whole) = as_map_job(self, job).await
        {
            batch = job;
            (map, view) = whole;
        }
        if view.is_over() != is_over || view.parent_job().is_some() {
            return None;
        }

        let mut row = JobView::default();
        if is_over && let Some(map) = &map {
            row.fetch_line = map.attach_line(self, &view).await;
            if row.fetch_line.is_some() {
                row.fetch_device.clone_from(&map.device);
            }
        }
        row.id = view.batch_id;
        row.kind = view.kind;
        row.name = view.name;
        row.command = view.description;
        row.by_status = view.by_status;
        row.progress = Some(view.progress);
        row.eta_seconds = view.eta_seconds;
        row.submitted_at = view.submitted_at;
        row.devices.extend(map.iter().filter(|_| is_over).flat_map(|map| map.progress.devices.keys().cloned()));

        let count = if is_over { SAMPLE_MAX } else { usize::from(row.command.is_none()) };
        if let Some(commands) = commands_of(batch, map.as_ref())
            && count > 0
            && let Ok(state) = BatchState::of(self, commands, TaskFilter::first(count * count, Status::ALL)).await
        {
            let ids: Vec<_> = state.wanted.iter().map(|(_, task)| *task).collect();
            let chosen = Vec::from_iter(sample(&ids, count));
            let names = self.names().await;
            for task in each(chosen.into_iter(), |(task, _)| self.node().task(task)).await.iter().flatten() {
                let task = single_row(task, &names);
                row.command = row.command.or(task.command);
                row.devices.extend(task.devices.into_iter().filter(|_| is_over));
            }
        }
        Some(row)
    }

    /// The ids of the tasks of the job that `id` means.
    #[doc(hidden)]
    pub async fn job_tasks(&self, id: &str) -> Result<Vec<String>, ApiProblem> {
        let mut ids = Vec::new();
        for run in self.runs_of(self.resolve_batch(id).await?).await {
            let map = MapJob::with_batch(self, run).await?;
            ids.extend(self.tasks_of_job(run, map.as_ref()).await?.iter().map(|(task, _)| task.to_string()));
        }
        Ok(ids)
    }

    /// The remarks about the first tasks of a batch. Tasks that cannot be read are left out.
    #[doc(hidden)]
    pub async fn batch_remarks(&self, id: &str) -> Result<JobRemarks, ApiProblem> {
        let filter = TaskFilter::first(rc_node_model::routes::BATCH_TASKS_SHOWN_MAX, Status::ALL);
        let BatchState { wanted, found, .. } = BatchState::of(self, self.resolve_batch(id).await?, filter).await?;
        let ended =
            wanted.into_iter().filter(|(index, _)| found.statuses[*index as usize].is_some_and(Status::is_terminal));
        let read = crate::operations::concurrently::each(ended, |(_, task)| async move {
            let report = self.node().task(task).await.ok()?;
            let has_errors = |body: &[u8]| mentions(body, br#""stderr":"#) && !mentions(body, br#""stderr":"""#);
            let success =
                report.outcome.filter(|it| it.is_ok()).map(|it| has_errors(&it.body) || hides_errors(&it.body));
            Some((report.cause, report.device.zip(success)))
        });

        let names = self.names().await;
        let mut remarks = JobRemarks::default();
        for (cause, success) in read.await.into_iter().flatten() {
            let success = success.map(|(device, has_errors)| (names.name(device), has_errors));
            remarks.add_suspensions(PastSuspension::listed(cause.as_ref()));
            remarks.add(
                Repetition::listed(cause.as_ref()),
                success.as_ref().map(|(name, has_errors)| (name, *has_errors)),
            );
        }
        Ok(remarks)
    }

    /// The tasks of a job in the order of their submission. Only the tasks of a batch have a known status.
    pub(super) async fn tasks_of_job(
        &self,
        job: BatchId,
        map: Option<&MapJob>,
    ) -> Result<Vec<(TaskId, Option<Status>)>, ApiProblem> {
        let mut tasks = Vec::new();
        if let Some(node) = self.node().driver_handle()
            && map.is_some()
        {
            tasks.extend(node.aliases().group(&job.to_string()).await.into_iter().map(|task| (task, None)));
        }
        if let Some(commands) = commands_of(job, map) {
            let BatchState { wanted, found, .. } =
                BatchState::of(self, commands, TaskFilter::first(usize::MAX, Status::ALL)).await?;
            tasks.extend(wanted.into_iter().map(|(index, task)| (task, found.statuses[index as usize])));
        }
        Ok(tasks)
    }
}

/// The batch that has the user's tasks of a job.
fn commands_of(job: BatchId, map: Option<&MapJob>) -> Option<BatchId> {
    map.map_or(Some(job), |map| map.detached().map(|(batch, _)| batch))
}
