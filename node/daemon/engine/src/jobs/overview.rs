//! Lists what users have started, with one row for each job however many tasks it has, and finds the tasks of a job.

use super::job::FetchLine;
use super::search::{JobQuery, newest_jobs};
use super::single::{is_suspended, single_row};
use super::{BatchState, Job, TaskFilter};
use crate::handle::NodeApi;
use crate::jobs::JobOperations;
use crate::operations::concurrently::each;
use crate::operations::task_list::open_statuses;
use rc_node_base::text::mentions;
use rc_node_driver::attempts::private_output::hides_errors;
use rc_node_model::api::{DeviceNames, JobOverview, JobView};
use rc_node_model::catalog::{MAP_JOB_KEPT_AS, only_stores};
use rc_node_model::job::JobId;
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
/// Most tasks in a list of the scheduler, and in the list for a page.
const LISTED_MAX: u32 = 1_000;
const NEWEST_MAX: u32 = 100;
/// The tasks of an ended job whose devices stand for all.
const SAMPLE_MAX: usize = 30;

/// How far a list of jobs searches.
#[derive(Clone, Copy, PartialEq, Eq)]
enum SearchDepth {
    /// Among the newest tasks and batches, for a page that asks again and again.
    Newest,
    /// Behind any number of tasks.
    All,
}

/// The jobs that a full list of tasks hides.
#[derive(Default)]
struct HiddenJobs {
    singles: Vec<TaskReport>,
    batches: Vec<BatchId>,
    /// Whether no further job is hidden, apart from jobs that are too old for the list.
    is_complete: bool,
}

/// At most `count` tasks, each with the number of its neighbours that it stands for. The place among those varies, or
/// devices that take turns would be missed.
pub(super) fn sample(tasks: &[TaskId], count: usize) -> impl Iterator<Item = (TaskId, usize)> {
    tasks.chunks(tasks.len().div_ceil(count).max(1)).map(|chunk| {
        let [low, high, ..] = *blake3::hash(&chunk[0].0).as_bytes();
        (chunk[usize::from(u16::from_le_bytes([low, high])) % chunk.len()], chunk.len())
    })
}

impl<N: NodeApi> JobOperations<'_, N> {
    /// The open jobs, or the last ended ones with all maps whose results wait; the newest first.
    pub async fn list_jobs(&self, JobListQuery { ended, .. }: JobListQuery) -> Result<Vec<JobView>, ApiProblem> {
        Ok(self.find_jobs(ended, SearchDepth::Newest).await?.jobs)
    }

    /// The open jobs, and then the last ended ones.
    pub async fn job_overview(&self) -> Result<JobOverview, ApiProblem> {
        let mut overview = self.find_jobs(false, SearchDepth::All).await?;
        let ended = self.find_jobs(true, SearchDepth::All).await?;

        overview.jobs.retain(|row| ended.jobs.iter().all(|other| other.id != row.id));
        overview.jobs.extend(ended.jobs);
        overview.is_cut |= ended.is_cut;
        Ok(overview)
    }

    /// Asks the devices for the jobs that a full list of tasks may hide.
    async fn hidden_jobs(&self, query: JobQuery, depth: SearchDepth) -> Result<HiddenJobs, ApiProblem> {
        let mut hidden = HiddenJobs::default();
        // The newest batches are found without a search, which a page that asks again and again leaves out.
        hidden.batches.extend(self.cluster.newest_batches().await?.into_iter().take(2 * ENDED_MAX));

        if let Some(node) = self.cluster.node().driver_handle()
            && depth == SearchDepth::All
        {
            let found = newest_jobs(node, query).await?;
            hidden.is_complete = found.is_complete;

            let mut singles = Vec::new();
            for job in found.jobs {
                match job {
                    JobId::Task(task) => singles.push(task),
                    JobId::Batch(batch) => hidden.batches.push(batch),
                }
            }
            let reports = each(singles.into_iter(), |task| node.task(task)).await.into_iter().flatten();
            hidden.singles = reports.filter(|task| task.status.is_terminal() == query.ended).collect();
        }
        Ok(hidden)
    }

    /// Finds the open or the `ended` jobs.
    async fn find_jobs(&self, ended: bool, depth: SearchDepth) -> Result<JobOverview, ApiProblem> {
        let node = self.cluster.node();
        let names = self.cluster.names().await;
        let ends = Status::ALL.iter().copied().filter(|status| status.is_terminal());
        let (which, most) = if ended { (ends.collect(), ENDED_MAX) } else { (open_statuses(), OPEN_MAX) };
        let batches_max = most.max(3 * ENDED_MAX);

        let tasks_max = if depth == SearchDepth::All { LISTED_MAX } else { NEWEST_MAX };
        let (mut tasks, _) = node.list(tasks_max, which).await?;
        // A `map` has such a task while it runs, and while its results wait.
        let (maps, _) = node.open_of(MAP_JOB_KEPT_AS.to_owned()).await?;
        let open_maps = BTreeSet::from_iter(maps.iter().filter_map(|task| JobId::of(task).batch()));

        // The tasks of one large job would hide all others.
        let mut is_cut = false;
        let mut hidden_batches = Vec::new();
        if tasks.len() >= tasks_max as usize {
            // One job more than the list has room for shows that the list is cut.
            let hidden = self.hidden_jobs(JobQuery { ended, limit: batches_max + 1 }, depth).await?;
            is_cut = !hidden.is_complete;
            hidden_batches = hidden.batches;
            tasks.extend(hidden.singles);
            if !ended {
                let (leased, _) = node.list(LISTED_MAX, vec![Status::Assigned, Status::Running]).await?;
                tasks = leased.into_iter().chain(maps).chain(tasks).collect();
            }
        }
        let mut seen = BTreeSet::new();
        tasks.retain(|task| seen.insert(task.id) && !task.spec.as_ref().is_some_and(is_replica));
        tasks.sort_by_key(|task| task.status != Status::Running);

        let jobs: Vec<_> = tasks.iter().map(|task| JobId::of(task).batch()).collect();
        let mut seen = BTreeSet::new();
        let mut batches =
            Vec::from_iter(jobs.iter().flatten().copied().chain(hidden_batches).filter(|id| seen.insert(*id)));
        is_cut |= batches.len() > batches_max;
        batches.truncate(batches_max);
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
    async fn batch_row(&self, batch: BatchId, is_over: bool) -> Option<JobView> {
        let mut job = Job::load(self.cluster, batch).await.ok()?;
        if let Some(first) = job.first_run()
            && let Ok(whole) = Job::load(self.cluster, first).await
        {
            job = whole;
        }
        if job.view.is_over() != is_over || job.view.parent_job().is_some() {
            return None;
        }

        let mut row = JobView::default();
        if is_over {
            if let Some(FetchLine { line, device }) = job.fetch_line(self.cluster).await {
                row.fetch_line = Some(line);
                row.fetch_device = device;
            }
            row.devices.extend(job.reported_devices().cloned());
        }

        let commands = job.user_batch();
        let view = job.view;
        row.id = view.batch_id;
        row.kind = view.kind;
        row.name = view.name;
        row.command = view.description;
        row.by_status = view.by_status;
        row.progress = Some(view.progress);
        row.eta_seconds = view.eta_seconds;
        row.submitted_at = view.submitted_at;

        let count = if is_over { SAMPLE_MAX } else { usize::from(row.command.is_none()) };
        if let Some(commands) = commands
            && count > 0
            && let Ok(state) =
                BatchState::of(self.cluster, commands, TaskFilter::first(count * count, Status::ALL)).await
        {
            let ids: Vec<_> = state.wanted.iter().map(|(_, task)| *task).collect();
            let chosen = Vec::from_iter(sample(&ids, count));
            let names = self.cluster.names().await;
            for task in each(chosen.into_iter(), |(task, _)| self.cluster.node().task(task)).await.iter().flatten() {
                let task = single_row(task, &names);
                row.command = row.command.or(task.command);
                row.devices.extend(task.devices.into_iter().filter(|_| is_over));
            }
        }
        Some(row)
    }

    /// The ids of the tasks of the job that `id` means.
    pub async fn job_tasks(&self, id: &str) -> Result<Vec<String>, ApiProblem> {
        let mut ids = Vec::new();
        for run in self.runs_of(self.cluster.resolve_batch(id).await?).await {
            ids.extend(Job::tasks_of(self.cluster, run).await?.iter().map(|(task, _)| task.to_string()));
        }
        Ok(ids)
    }

    /// The remarks about the first tasks of a batch. Tasks that cannot be read are left out.
    pub async fn batch_remarks(&self, id: &str) -> Result<JobRemarks, ApiProblem> {
        let filter = TaskFilter::first(rc_node_model::routes::BATCH_TASKS_SHOWN_MAX, Status::ALL);
        let BatchState { wanted, found, .. } =
            BatchState::of(self.cluster, self.cluster.resolve_batch(id).await?, filter).await?;
        let ended =
            wanted.into_iter().filter(|(index, _)| found.statuses[*index as usize].is_some_and(Status::is_terminal));
        let read = each(ended, |(_, task)| async move {
            let report = self.cluster.node().task(task).await.ok()?;
            let has_errors = |body: &[u8]| mentions(body, br#""stderr":"#) && !mentions(body, br#""stderr":"""#);
            let success =
                report.outcome.filter(|it| it.is_ok()).map(|it| has_errors(&it.body) || hides_errors(&it.body));
            Some((report.cause, report.device.zip(success)))
        });

        let names = self.cluster.names().await;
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
}
