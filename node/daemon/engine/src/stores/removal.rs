//! Removes the files of ended tasks from all devices (rule 31k): first asks whether an open task needs them, then lets
//! each device note the removal in its records, and last deletes cached copies.

use super::operations::StoreRounds;
use super::{BLOBS_PER_REQUEST, OpenNeeds, StoreRequest, TASKS_PER_REQUEST, used_tasks};
use crate::handle::NodeApi;
use crate::jobs::{BatchState, MapJob, TaskFilter};
use crate::operations::ClusterOperations;
use rc_node_model::api::{InvalidRequest, RemovedView, StoreView};
use rc_node_model::catalog::entry_of;
use rc_node_model::problem::{ApiProblem, ErrorCode};
use rc_node_model::removal::files_removed;
use rc_scheduler::{BatchId, BlobHash, DeviceId, Status, TaskId};
use std::collections::{BTreeMap, BTreeSet};

/// Most tasks and batches that one request names.
const IDS_MAX: usize = 50_000;

/// The meaning of a word of the request.
#[derive(Clone, Copy)]
enum RemovalTarget {
    Task(TaskId),
    Batch(BatchId),
}

/// The findings of the devices about the tasks to remove.
#[derive(Default)]
struct RemovalPlan {
    /// The tasks that have files.
    tasks: BTreeSet<TaskId>,
    /// Their files, each with one of its tasks.
    files: BTreeMap<BlobHash, TaskId>,
    needs: OpenNeeds,
    /// Each device's count of removed bytes before the removal.
    removed_before: BTreeMap<DeviceId, u64>,
}

impl RemovalPlan {
    async fn of(rounds: &mut StoreRounds<'_>, tasks: &BTreeSet<TaskId>) -> Self {
        let mut plan = Self::default();
        for tasks in Vec::from_iter(tasks.iter().copied()).chunks(TASKS_PER_REQUEST) {
            for (device, answer) in rounds.ask(&StoreRequest::Check { tasks: tasks.to_vec() }).await {
                plan.removed_before.entry(device).or_insert(answer.removed_bytes);
                for (task, files) in answer.files.into_iter().filter(|(task, _)| tasks.binary_search(task).is_ok()) {
                    plan.tasks.insert(task);
                    plan.files.extend(files.into_iter().map(|hash| (hash, task)));
                }
                plan.needs.retried = plan.needs.retried.or(answer.needs.retried);
                plan.needs.used.extend(answer.needs.used);
                plan.needs.borrowed.extend(answer.needs.borrowed);
            }
        }
        plan
    }

    /// Fails if an open task needs one of the files.
    fn check(&self) -> Result<(), ApiProblem> {
        if let Some(task) = self.needs.retried {
            return Err(still_open(task));
        }
        let used = self.needs.used.iter().filter(|(task, _)| self.tasks.contains(task));
        let borrowed = self.needs.borrowed.iter().filter_map(|(hash, by)| Some((self.files.get(hash)?, by)));
        // A device may not have heard yet that such a task has ended, too.
        let Some((task, by)) = used.chain(borrowed).find(|(_, by)| !self.tasks.contains(by)) else { return Ok(()) };
        Err(refusal(format!("task {by} has not ended, and needs the files of task {task}"), &format!("cancel {by}")))
    }
}

/// The error for files that are needed; `cancel` is the command that ends the need.
fn refusal(why: String, cancel: &str) -> ApiProblem {
    let problem = ApiProblem::new(ErrorCode::InvalidRequest, why);
    ApiProblem { title: "no files were removed".into(), ..problem }
        .hint(format!("wait for its end, or cancel it: rc-node {cancel}"))
}

fn still_open(task: TaskId) -> ApiProblem {
    refusal(format!("task {task} has not ended"), &format!("cancel {task}"))
}

fn has_code(problem: &ApiProblem, codes: &[ErrorCode]) -> bool {
    ErrorCode::from_word(&problem.code).is_some_and(|code| codes.contains(&code))
}

impl<N: NodeApi> ClusterOperations<N> {
    /// Removes the files of the tasks and batches that `ids` name: of all, or of none if one of them is still needed.
    #[doc(hidden)]
    pub async fn remove_files(&self, ids: &[String]) -> Result<RemovedView, ApiProblem> {
        if !(1..=IDS_MAX).contains(&ids.len()) {
            return Err(InvalidRequest::new("ids", format!("must have 1 to {IDS_MAX} entries")).into());
        }

        let mut rounds = StoreRounds::begin(self).await?;
        let mut view = RemovedView::default();
        let mut tasks = BTreeSet::new();
        let mut internal = BTreeSet::new();
        let mut jobs = Vec::new();
        for text in ids {
            view.ids.push(match self.removal_target(text).await? {
                RemovalTarget::Task(task) => {
                    let report = self.node().task(task).await?;
                    if !report.status.is_terminal() {
                        return Err(match report.spec.as_ref().and_then(entry_of) {
                            Some((entry, command)) => refusal(format!("task {task} keeps the {entry}"), "")
                                .hint(format!("to remove that with its files: {command}")),
                            None => still_open(task),
                        });
                    }
                    tasks.insert(task);
                    task.to_string()
                }
                RemovalTarget::Batch(batch) => {
                    for run in self.runs_of(batch).await {
                        let job = MapJob::with_batch(self, run).await?;
                        view.unknown_tasks += match job.as_ref().and_then(MapJob::held_commands) {
                            Some(commands) => self.add_ended_job(run, commands, &mut tasks, &mut internal).await?,
                            None => self.add_ended_batch(run, &mut tasks, &mut internal).await?,
                        };
                        jobs.extend(job);
                    }
                    batch.to_string()
                }
            });
        }

        let mut plan = RemovalPlan::of(&mut rounds, &(&tasks | &internal)).await;
        if !rounds.is_complete() {
            // Devices with an older version can only list their tasks.
            for open in self.open_tasks().await? {
                plan.needs.used.extend(open.spec.iter().flat_map(used_tasks).map(|used| (used, open.id)));
            }
        }

        plan.check()?;
        view.tasks = plan.tasks.intersection(&tasks).count();
        for tasks in Vec::from_iter(plan.tasks).chunks(TASKS_PER_REQUEST) {
            rounds.ask(&StoreRequest::Remove { tasks: tasks.to_vec() }).await;
        }

        for job in jobs {
            job.release(self).await;
        }

        let mut shared = BTreeMap::<_, u64>::new();
        for blobs in Vec::from_iter(plan.files.into_keys()).chunks(BLOBS_PER_REQUEST) {
            for (device, answer) in rounds.ask(&StoreRequest::Drop { blobs: blobs.to_vec() }).await {
                let sum = shared.entry(device).or_default();
                *sum = sum.saturating_add(answer.staying_bytes);
            }
        }

        let answers = rounds.ask(&StoreRequest::List { limit: 0 }).await;
        view.stores = rounds.view(answers, |device, answer| {
            let freed =
                plan.removed_before.get(&device).map_or(0, |before| answer.removed_bytes.saturating_sub(*before));
            StoreView { freed: Some(freed), shared: shared.get(&device).copied().or(Some(0)), ..answer.store }
        });
        Ok(view)
    }

    /// Finds the only task or batch that a text means. `last` is the last submission on this device, which may be a batch.
    async fn removal_target(&self, text: &str) -> Result<RemovalTarget, ApiProblem> {
        // A name that a `map` shares with its commands is not ambiguous.
        let target = self.resolve_target(text).await;
        if target.is_ok_and(|target| target.job.is_some() && target.task_id.is_some()) {
            return Ok(RemovalTarget::Batch(self.resolve_own_batch(text).await?));
        }

        let found = async { Ok::<_, ApiProblem>(self.node().task(self.resolve_own(text).await?).await?) }.await;
        let is_last = text.eq_ignore_ascii_case("last");
        let is_id = text.parse::<TaskId>().is_ok();
        let task = match found {
            Ok(report) if is_last => {
                let batch = report.spec.and_then(|spec| spec.batch);
                return Ok(
                    batch.map_or(RemovalTarget::Task(report.id), |place| RemovalTarget::Batch(place.batch.whole()))
                );
            }
            Ok(report) if is_id => return Ok(RemovalTarget::Task(report.id)),
            Err(problem) if is_last || !has_code(&problem, &[ErrorCode::NotFound, ErrorCode::Unknown]) => {
                return Err(problem);
            }
            found => found.map(|report| report.id),
        };
        let batch = async {
            let batch = self.resolve_own_batch(text).await?;
            crate::jobs::batch_status(self, batch).await.map(|_| batch)
        };
        match (task, batch.await) {
            // An agent and its job share their id, so its beginning means the same as all of it.
            (Ok(task), Ok(batch)) if task.0 == batch.0 && task.to_string().starts_with(text) => {
                Ok(RemovalTarget::Task(task))
            }
            (Ok(task), Ok(batch)) => {
                let problem = ApiProblem::new(ErrorCode::Ambiguous, format!("a task and a batch match {text:?}"));
                let matches = vec![task.to_string(), batch.to_string()];
                Err(ApiProblem { matches, ..problem }.hint("give the id of the one that you mean"))
            }
            (Err(_), Ok(batch)) => Ok(RemovalTarget::Batch(batch)),
            (task, Err(problem)) if has_code(&problem, &[ErrorCode::NoBatch]) => task.map(RemovalTarget::Task),
            (_, Err(problem)) => Err(problem),
        }
    }

    /// Adds the commands of a detached `map`, as [`Self::add_ended_batch`] does for a batch.
    async fn add_ended_job(
        &self,
        job: BatchId,
        (detached, listed): (Option<BatchId>, Vec<TaskId>),
        tasks: &mut BTreeSet<TaskId>,
        internal: &mut BTreeSet<TaskId>,
    ) -> Result<usize, ApiProblem> {
        if !crate::jobs::batch_status(self, job).await?.is_over() {
            return Err(refusal(format!("job {job} has not ended"), &format!("cancel {job}")));
        }
        tasks.extend(listed);
        let Some(detached) = detached else { return Ok(0) };
        match self.add_ended_batch(detached, tasks, internal).await {
            Err(problem) if has_code(&problem, &[ErrorCode::NoBatch]) => Ok(0),
            added => added,
        }
    }

    /// Adds the tasks of a batch, which must have ended, and those that it has for its own use. Returns how many of
    /// its tasks only silent devices may know.
    async fn add_ended_batch(
        &self,
        batch: BatchId,
        tasks: &mut BTreeSet<TaskId>,
        internal: &mut BTreeSet<TaskId>,
    ) -> Result<usize, ApiProblem> {
        let state = BatchState::of(self, batch, TaskFilter::first(usize::MAX, Status::ALL)).await?;
        let statuses = &state.found.statuses;
        if let open @ 1.. = statuses.iter().flatten().filter(|status| !status.is_terminal()).count() {
            let why = format!("batch {batch} has not ended: {open} of its {} tasks are open", statuses.len());
            return Err(refusal(why, &format!("cancel {batch}")));
        }
        tasks.extend(state.wanted.iter().map(|(_, task)| *task));
        // The tasks that store the parts of a large batch name its inputs, too.
        let (own, silent) = self.node().batch(batch, Status::ALL.to_vec()).await?;
        internal.extend(own.tasks.iter().map(|(_, task)| *task));
        Ok(if silent.is_empty() { 0 } else { statuses.iter().filter(|status| status.is_none()).count() })
    }

    /// Retries a task, unless its files were removed.
    pub(crate) async fn reopen_task(&self, task: TaskId) -> Result<Status, ApiProblem> {
        if self.node().task(task).await.is_ok_and(|report| report.are_files_removed()) {
            return Err(files_removed(task));
        }
        Ok(self.node().reopen(task).await?)
    }
}
