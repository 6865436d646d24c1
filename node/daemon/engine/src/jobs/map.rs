//! Stores, shows, cancels and retries the [jobs of `map`](rc_node_model::map_job).

pub(super) mod locks;
mod reopening;
mod retries;
mod rows;

use super::batch::{cancel_all, done_to, rows_of};
use crate::handle::NodeApi;
use crate::jobs::JobOperations;
use crate::jobs::batch::state::{BatchState, TaskFilter, is_open};
use crate::jobs::large::parts::never_run;
use crate::operations::ClusterOperations;
use crate::operations::concurrently::each;
use crate::operations::task_list::open_statuses;
use rc_node_model::api::{
    BatchDone, BatchHead, BatchTaskView, BatchView, DeviceNames, ErrorView, InvalidRequest, WAITING, is_bad_end,
};
use rc_node_model::catalog::MAP_JOB_KEPT_AS;
use rc_node_model::job::{JobId, JobKind};
use rc_node_model::map_job::{ListedCommand, MapHead, MapJobRequest, MapJobView, MapProgress};
use rc_node_model::problem::{ApiProblem, ErrorCode};
use rc_node_model::reports::TaskReport;
use rc_scheduler::retention::RetentionTarget;
use rc_scheduler::{BatchId, BatchPlace, ErrorClass, NewTask, PAYLOAD_BYTES_MAX, Status, TaskId, TaskSpec, shell_word};
use serde::Serialize;
use std::collections::BTreeMap;

/// Each detached command costs a request to learn its device, so this many stand for all.
const SAMPLE_MAX: usize = 500;
/// With more open tasks of other jobs, a list is too expensive for telling running commands from waiting ones.
const OTHER_TASKS_MAX: usize = 100;

/// A job as the devices have it now.
pub(super) struct MapJob {
    id: BatchId,
    /// The task that is open while a process works on the job: the agent's, or else the head.
    process_task: Option<TaskReport>,
    has_agent: bool,
    /// For a run of `retry --fresh`, the job with which the user has begun.
    pub(super) first_run: Option<BatchId>,
    /// The open reports, which retain the job and its commands until their results are fetched.
    holds: Vec<TaskId>,
    /// The newest report, and the name of the device that stored it.
    pub(super) progress: MapProgress,
    pub(super) device: Option<String>,
}

/// The task at this place of a job.
fn note(job: BatchId, index: u32, content: &impl Serialize) -> NewTask {
    let batch = Some(BatchPlace { batch: job, index, of: index.saturating_add(1) });
    NewTask::new(
        TaskSpec { batch, ..never_run(MAP_JOB_KEPT_AS) },
        serde_json::to_vec(content).unwrap_or_default().into(),
    )
}

/// The job of a report, and its commands.
fn retained_by(job: BatchId, progress: &MapProgress) -> impl Iterator<Item = RetentionTarget> {
    let detached = progress.detached.as_ref().and_then(|detached| detached.batch_id.parse().ok());
    let listed = progress.commands.iter().filter_map(|listed| listed.task_id.as_ref()?.parse().ok());
    [job].into_iter().chain(detached).map(RetentionTarget::Batch).chain(listed.map(RetentionTarget::Task))
}

fn job_id(text: &str) -> Result<BatchId, InvalidRequest> {
    let id = text.parse().ok().filter(|id: &BatchId| id.part().is_none());
    id.ok_or_else(|| InvalidRequest::new("id", "is not the id of a job"))
}

impl<N: NodeApi> JobOperations<'_, N> {
    /// Stores the head of a job, and returns its id. An agent and its submitter both do that.
    pub async fn begin_map_job(&self, id: &str, request: MapJobRequest) -> Result<TaskId, ApiProblem> {
        let agent = request.agent.map(|task| task.parse()).transpose();
        let agent = agent.map_err(|_| InvalidRequest::new("agent", "is not the id of a task"))?;
        let job = job_id(id)?;
        let mended = match &request.mends {
            Some(earlier) => MapJob::with_batch(self.cluster, job_id(earlier)?).await?,
            None => None,
        };
        let first_run = mended.as_ref().map(|earlier| earlier.whole().to_string());
        let mut head = note(job, 0, &MapHead { agent, first_run });
        head.spec.extra = BatchHead::new(request.name, request.description, false)?.encode_sorted();
        head.spec.idempotency_key = agent.map(|agent| format!("map/{agent}"));

        let head = self.cluster.node().submit(vec![head], Some(1)).await?.tasks.first().copied().unwrap_or_default();
        if agent.is_some() {
            // The other one may have done it.
            drop(self.cluster.node().cancel(head).await);
        } else if let Some(node) = self.cluster.node().driver_handle() {
            rc_node_base::boxed::spawn(locks::watch_map_process(ClusterOperations::new(node.detached()), job));
        }

        if let Some(earlier) = mended {
            earlier.hand_failures_to(self.cluster, job).await?;
        }
        Ok(head)
    }

    /// Stores a report, and returns the number of disks that have it.
    pub async fn report_map_job(&self, id: &str, mut progress: MapProgress) -> Result<usize, ApiProblem> {
        let job = job_id(id)?;
        let number = progress.number.max(1);
        let mut report = note(job, number, &progress);
        while report.payload.len() > PAYLOAD_BYTES_MAX && progress.commands.pop().is_some() {
            report = note(job, number, &progress);
        }

        // A job that goes on without this device must be known elsewhere.
        let goes_on = progress.detached.is_some() || progress.commands.iter().any(|listed| listed.error.is_none());
        let is_hold = goes_on && progress.is_last && progress.mended_by.is_none();
        if is_hold {
            retained_by(job, &progress).for_each(|target| target.add_to(&mut report.spec));
        }

        let accepted = self.cluster.node().submit(vec![report], (!goes_on).then_some(1)).await?;
        if !is_hold {
            each(accepted.tasks.into_iter(), |task| self.cluster.node().cancel(task)).await;
        }
        Ok(accepted.least)
    }

    /// The facts of the job that `id` means.
    pub async fn show_map_job(&self, id: &str) -> Result<MapJobView, ApiProblem> {
        let batch = self.cluster.resolve_batch(id).await?;
        let state = BatchState::of(self.cluster, batch, TaskFilter::first(0, &[])).await?;
        let Some(job) = MapJob::of(self.cluster, &state).await? else {
            return Err(ApiProblem::new(ErrorCode::NoBatch, format!("batch {batch} is not a map")));
        };

        let next = job.next_run(self.cluster, TaskFilter::first(0, &[])).await;
        let no_retry = next.as_ref().map_or(&job, |(next, _)| next).why_no_retry();
        let hold = if !job.has_agent { job.holds.last().copied() } else { None };
        Ok(MapJobView {
            batch_id: batch.to_string(),
            devices: job.devices(self.cluster).await,
            attach_line: job.attach_line(self.cluster, &state.view).await,
            no_retry,
            device: job.device,
            task_id: hold.or(job.process_task.map(|task| task.id)).map(|task| task.to_string()).unwrap_or_default(),
            has_agent: job.has_agent,
            progress: job.progress,
        })
    }
}

/// Adds files with a status to the counts of a view.
fn count(view: &mut BatchView, word: &str, files: usize) {
    if files > 0 {
        *view.by_status.entry(word.to_owned()).or_default() += files;
    }
    match Status::from_word(word) {
        Some(Status::Completed) => view.completed += files,
        Some(Status::Cancelled) => view.cancelled += files,
        Some(status) if is_bad_end(status) => view.failed += files,
        _ if word == rc_node_model::api::FORGOTTEN => view.forgotten += files,
        _ => {}
    }
    view.total += files;
}

impl MapJob {
    /// `None` for a batch that is no job of `map`.
    pub(super) async fn of<N: NodeApi>(
        cluster: &ClusterOperations<N>,
        state: &BatchState,
    ) -> Result<Option<Self>, ApiProblem> {
        let is_note = |task: &TaskReport| task.spec.as_ref().is_some_and(|spec| spec.task_type == MAP_JOB_KEPT_AS);
        let head = state.first.as_ref().filter(|first| first.spec.is_some());
        if head.is_some_and(|head| !is_note(head)) || (head.is_none() && state.view.completed > 0) {
            return Ok(None);
        }
        let MapHead { agent, .. } =
            head.and_then(|head| serde_json::from_slice(&head.payload).ok()).unwrap_or_default();
        let process_task = match agent {
            Some(agent) => cluster.node().task(agent).await.ok(),
            None => head.cloned(),
        };

        let id = state.found.batch;
        let (notes, _) = cluster.node().batch(id, Status::ALL.to_vec()).await?;
        let newest = match notes.tasks.last().filter(|(index, _)| *index > 0) {
            Some((_, task)) => Some(cluster.node().task(*task).await?),
            None => None,
        };
        // The head is purged first, or may be on an offline device. The reports must not pass for cancelled tasks then.
        let Some(acceptor) = head.or(newest.as_ref()).filter(|task| is_note(task)).map(|task| task.acceptor) else {
            return Ok(None);
        };
        let progress = newest.and_then(|report| serde_json::from_slice(&report.payload).ok()).unwrap_or_default();
        let is_hold = |index: u32| index > 0 && is_open(notes.statuses.get(index as usize).copied().flatten());
        let holds = notes.tasks.iter().filter(|(index, _)| is_hold(*index)).map(|(_, task)| *task).collect();

        let device = if agent.is_some() { process_task.as_ref().and_then(|task| task.device) } else { acceptor };
        let names = cluster.names().await;
        Ok(Some(Self {
            id,
            process_task,
            has_agent: agent.is_some(),
            first_run: head.and_then(MapHead::first_run_of),
            holds,
            progress,
            device: device.map(|id| names.name(id)),
        }))
    }

    /// The job that has this id, or whose detached commands have it.
    pub(super) async fn with_batch<N: NodeApi>(
        cluster: &ClusterOperations<N>,
        batch: BatchId,
    ) -> Result<Option<Self>, ApiProblem> {
        let state_of = |batch| BatchState::of(cluster, batch, TaskFilter::first(0, &[]));
        let mut state = state_of(batch).await?;
        if let Some(job) = state.view.parent_job() {
            state = state_of(job).await.unwrap_or(state);
        }
        Self::of(cluster, &state).await
    }

    fn is_running(&self) -> bool {
        is_open(self.process_task.as_ref().map(|task| task.status)) && (self.has_agent || !self.progress.is_last)
    }

    /// The line that writes the results which the job retains. It has the job's name, unless that means another job.
    pub(super) async fn attach_line<N: NodeApi>(
        &self,
        cluster: &ClusterOperations<N>,
        view: &BatchView,
    ) -> Option<String> {
        if let Some((next, _)) = self.next_run(cluster, TaskFilter::first(0, &[])).await {
            return Box::pin(next.attach_line(cluster, view)).await;
        }
        if self.has_agent || self.held_commands().is_none() {
            return None;
        }

        let word = match &view.name {
            Some(name)
                if !name.starts_with('-')
                    && cluster.resolve_own_batch(name).await.is_ok_and(|id| id == self.whole()) =>
            {
                shell_word(name)
            }
            _ => self.id.to_string(),
        };
        Some(format!("rc-node attach {word}"))
    }

    /// Why a retry would be refused now.
    pub(super) fn why_no_retry(&self) -> Option<String> {
        if self.is_running() {
            return Some("the map still runs; retry it when it has ended, or cancel it first".to_owned());
        }
        let has_tasks = self.detached().is_some() || self.progress.commands.iter().any(|it| it.task_id.is_some());
        (!self.has_agent && !has_tasks).then(|| self.advice_to_resume())
    }

    fn advice_to_resume(&self) -> String {
        let device = self.device.as_deref().unwrap_or("its device");
        format!("only {device} has these files; repeat the command there with --resume")
    }

    pub(super) fn agent(&self) -> Option<TaskId> {
        if self.has_agent { self.process_task.as_ref().map(|task| task.id) } else { None }
    }

    pub(super) fn detached(&self) -> Option<(BatchId, usize)> {
        let detached = self.progress.detached.as_ref()?;
        Some((detached.batch_id.parse().ok()?, detached.files as usize))
    }

    /// The listed commands whose tasks have the last word.
    fn followed(&self) -> impl Iterator<Item = (&ListedCommand, TaskId)> {
        let followed = self.progress.commands.iter().filter(|listed| listed.error.is_none());
        followed.filter_map(|listed| Some((listed, listed.task_id.as_ref()?.parse().ok()?)))
    }

    /// The error of an agent that has ended for another reason than failed commands.
    fn agent_failure(&self) -> Option<&TaskReport> {
        let is_explained = self.progress.is_last && self.progress.failed > 0;
        self.process_task.as_ref().filter(|task| is_bad_end(task.status) && !is_explained)
    }

    /// Turns the view of the job's own tasks into one of its files. Lists the commands that the filter asks for.
    pub(super) async fn view<N: NodeApi>(
        &self,
        cluster: &ClusterOperations<N>,
        own: BatchView,
        filter: TaskFilter<'_>,
    ) -> BatchView {
        let progress = &self.progress;
        let is_running = self.is_running();
        let mut view = BatchView { kind: JobKind::Map.word().to_owned(), by_status: BTreeMap::new(), ..own };
        (view.total, view.completed, view.failed, view.cancelled, view.forgotten) = Default::default();
        view.eta_seconds = if is_running { progress.eta_seconds } else { None };
        count(&mut view, Status::Completed.word(), progress.completed as usize);
        count(&mut view, Status::Failed.word(), progress.failed as usize);

        let mut rows = self.listed_rows(cluster, &mut view).await;
        rows.retain(|row| Status::from_word(&row.status).is_some_and(|status| filter.which.contains(&status)));
        let mut attached = progress.total;
        let gaps = &progress.handed_over;
        if let Some((batch, files)) = self.detached() {
            // The detached commands have the places between the others, and then those behind them.
            attached =
                progress.commands.iter().map(|it| it.index.saturating_add(1)).fold(progress.last_attached, u32::max);
            let from = filter
                .from
                .saturating_sub(attached)
                .saturating_add(gaps.partition_point(|gap| *gap < filter.from) as u32);
            let place = |at: u32| {
                gaps.get(at as usize).copied().unwrap_or_else(|| attached.saturating_add(at - gaps.len() as u32))
            };
            let detached = self.add_detached(cluster, &mut view, (batch, files), TaskFilter { from, ..filter }).await;
            rows.extend(detached.into_iter().map(|row| BatchTaskView { index: place(row.index), ..row }));
        }
        let mut own = rows::find(cluster, self.id, attached as usize, filter).await;
        own.retain(|(index, _)| self.detached().is_none() || *index < attached && !gaps.contains(index));
        own.retain(|(index, _)| progress.commands.iter().all(|listed| listed.index != *index));
        let mut own = rows_of(cluster, own, 1, |_| None).await;
        // Nobody collects the open commands of a process that has ended, so they count as cancelled.
        own.retain(|row| is_running || Status::from_word(&row.status).is_some_and(Status::is_terminal));
        rows.extend(own.into_iter().map(|row| BatchTaskView { input: None, ..row }));

        let rest = (progress.total as usize).saturating_sub(view.total);
        if is_running {
            let running = rest.min(self.running_files(cluster).await);
            count(&mut view, Status::Running.word(), running);
            // The job is not over while its process looks for further files.
            count(&mut view, WAITING, (rest - running).max(usize::from(rest == 0)));
        } else if self.agent_failure().is_some() {
            count(&mut view, Status::Failed.word(), rest.max(1));
        } else {
            count(&mut view, Status::Cancelled.word(), rest.max(usize::from(progress.number == 0)));
        }

        self.add_next_run(cluster, &mut view, &mut rows, filter).await;

        rows.retain(|row| row.index >= filter.from);
        rows.sort_by_key(|row| row.index);
        view.more |= filter.limit > 0 && rows.len() > filter.limit;
        rows.truncate(filter.limit);
        view.progress = if view.total == 0 { 1.0 } else { view.completed as f64 / view.total as f64 };
        BatchView { tasks: rows, ..view }
    }

    /// The files whose commands have a device. The process knows only how many it has submitted.
    async fn running_files<N: NodeApi>(&self, cluster: &ClusterOperations<N>) -> usize {
        let submitted = self.progress.running as usize;
        let limit = (submitted + OTHER_TASKS_MAX).min(SAMPLE_MAX);
        let mut open = match cluster.node().list(limit as u32, open_statuses()).await {
            Ok((open, _)) if open.len() < limit => open,
            _ => return submitted,
        };

        open.retain(|task| self.is_command(task));
        let placed = open.iter().filter(|task| matches!(task.status, Status::Assigned | Status::Running)).count();
        (submitted * placed).div_ceil(open.len().max(1))
    }

    /// Whether the process of this job has submitted the task by itself.
    fn is_command(&self, task: &TaskReport) -> bool {
        let is_single = task.spec.as_ref().is_some_and(|spec| spec.batch.is_none());
        is_single
            && JobId::of(task) == JobId::Batch(self.id)
            && self.process_task.as_ref().is_none_or(|process_task| process_task.id != task.id)
    }

    /// The rows of the listed commands. Counts those whose tasks have the last word.
    async fn listed_rows<N: NodeApi>(
        &self,
        cluster: &ClusterOperations<N>,
        view: &mut BatchView,
    ) -> Vec<BatchTaskView> {
        let row = |listed: &ListedCommand| BatchTaskView {
            index: listed.index,
            task_id: listed.task_id.clone().unwrap_or_default(),
            status: Status::Failed.word().to_owned(),
            name: Some(listed.name.clone()),
            input: None,
            device: None,
            error: listed.error.clone().map(|message| ErrorView { class: ErrorClass::Task.word().to_owned(), message }),
        };
        let mut rows: Vec<_> = self.progress.commands.iter().filter(|it| it.error.is_some()).map(row).collect();

        let followed: Vec<_> = self.followed().map(|(listed, task)| (listed.index, task)).collect();
        for (found, (listed, _)) in rows_of(cluster, followed, 1, |_| None).await.into_iter().zip(self.followed()) {
            count(view, &found.status, listed.files as usize);
            rows.push(BatchTaskView { name: Some(listed.name.clone()), input: None, ..found });
        }
        if let Some(agent) = self.agent_failure() {
            rows.extend(rows_of(cluster, vec![(0, agent.id)], 1, |_| None).await);
        }
        rows
    }

    /// Counts the files of the detached commands, and returns the rows that the filter asks for.
    async fn add_detached<N: NodeApi>(
        &self,
        cluster: &ClusterOperations<N>,
        view: &mut BatchView,
        (batch, files): (BatchId, usize),
        filter: TaskFilter<'_>,
    ) -> Vec<BatchTaskView> {
        let Ok(BatchState { view: commands, wanted, .. }) = BatchState::of(cluster, batch, filter).await else {
            count(view, if view.silent.is_empty() { rc_node_model::api::FORGOTTEN } else { WAITING }, files);
            return Vec::new();
        };

        // With `-N`, a command stands for several files. Rounding the sums keeps the total exact.
        let mut commands_so_far = 0;
        let mut files_so_far = 0;
        for (word, number) in &commands.by_status {
            commands_so_far += *number as u64;
            let sum = (commands_so_far * files as u64 / commands.total as u64) as usize;
            count(view, word, sum - files_so_far);
            files_so_far = sum;
        }
        view.eta_seconds = commands.eta_seconds;
        view.more = filter.limit > 0 && commands.more;

        let rows = rows_of(cluster, wanted, 1, |_| None).await;
        rows.into_iter().map(|row| BatchTaskView { input: None, ..row }).collect()
    }

    /// The completed files of each device.
    pub(super) async fn devices<N: NodeApi>(&self, cluster: &ClusterOperations<N>) -> BTreeMap<String, u32> {
        let mut weighted: Vec<_> = self.followed().map(|(listed, task)| (task, f64::from(listed.files))).collect();
        if let Some((batch, files)) = self.detached()
            && let Ok(state) = BatchState::of(cluster, batch, TaskFilter::first(usize::MAX, &[Status::Completed])).await
        {
            let sample = state.wanted.iter().step_by(state.wanted.len().div_ceil(SAMPLE_MAX).max(1));
            let weight = (files * state.wanted.len()) as f64 / (state.view.total * sample.len()) as f64;
            weighted.extend(sample.map(|(_, task)| (*task, weight)));
        }

        let names = cluster.names().await;
        let read = |(task, weight)| async move { (cluster.node().task(task).await, weight) };
        let mut sums: BTreeMap<_, _> =
            self.progress.devices.iter().map(|(name, files)| (name.clone(), f64::from(*files))).collect();
        for (task, weight) in each(weighted.into_iter(), read).await {
            if let Some(device) = task.ok().filter(|task| task.status == Status::Completed).and_then(|task| task.device)
            {
                *sums.entry(names.name(device)).or_default() += weight;
            }
        }
        if let Some((next, _)) = self.next_run(cluster, TaskFilter::first(0, &[])).await {
            for (name, files) in Box::pin(next.devices(cluster)).await {
                *sums.entry(name).or_default() += f64::from(files);
            }
        }
        sums.into_iter().map(|(name, files)| (name, files.round() as u32)).collect()
    }

    /// Lets the retention of the job and of its commands begin.
    pub(super) async fn release<N: NodeApi>(&self, cluster: &ClusterOperations<N>) {
        // Another device may have done it.
        each(self.holds.clone().into_iter(), |task| cluster.node().cancel(task)).await;
    }

    /// The batch and the further tasks whose results the job retains; `None` if it retains nothing.
    pub(super) fn held_commands(&self) -> Option<(Option<BatchId>, Vec<TaskId>)> {
        let commands = || (self.detached().map(|(batch, _)| batch), self.followed().map(|(_, task)| task).collect());
        (self.progress.is_last && !self.holds.is_empty()).then(commands)
    }

    /// Stops the process, and cancels the commands that run without it.
    pub(super) async fn cancel<N: NodeApi>(&self, cluster: &ClusterOperations<N>, view: BatchView) -> BatchDone {
        let process_task = self.process_task.iter().filter(|task| is_open(Some(task.status))).map(|task| task.id);
        let mut tasks: Vec<_> = process_task.chain(self.followed().map(|(_, task)| task)).collect();
        if !self.is_running() {
            // A process that was killed has left its commands running.
            tasks.extend(
                cluster.open_tasks().await.iter().flatten().filter(|task| self.is_command(task)).map(|task| task.id),
            );
        }
        // Some may have ended.
        each(tasks.into_iter(), |task| cluster.node().cancel(task)).await;

        let open = view.total - view.completed - view.failed - view.cancelled - view.forgotten;
        let answer = match self.detached() {
            Some((batch, _)) => Box::pin(cancel_all(cluster, batch)).await.map(|_| Status::Cancelled),
            None => Ok(Status::Cancelled),
        };
        self.release(cluster).await;
        done_to(view, vec![(open, answer)])
    }
}
