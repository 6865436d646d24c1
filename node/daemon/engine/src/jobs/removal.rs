//! Finds the tasks whose files `rm` removes for a job, and refuses a job that has not ended. The module `stores` removes
//! the files.

use super::batch::state::{BatchState, TaskFilter};
use super::map::MapJob;
use super::{Job, JobOperations};
use crate::handle::NodeApi;
use crate::operations::ClusterOperations;
use rc_node_model::catalog::entry_of;
use rc_node_model::job::JobId;
use rc_node_model::problem::{ApiProblem, ErrorCode};
use rc_scheduler::{BatchId, Status, TaskId};
use std::collections::BTreeSet;

/// The tasks of the jobs that one request removes.
#[derive(Default)]
pub(crate) struct JobRemoval {
    /// The user's tasks.
    pub(crate) tasks: BTreeSet<TaskId>,
    /// The tasks that the jobs have for their own use.
    pub(crate) internal: BTreeSet<TaskId>,
    /// The number of further tasks, which only devices that do not answer may know.
    pub(crate) unknown_tasks: usize,
    maps: Vec<MapJob>,
}

impl JobRemoval {
    /// Lets the retention time of the jobs begin, after their files were removed.
    pub(crate) async fn release_holds<N: NodeApi>(self, cluster: &ClusterOperations<N>) {
        for map in self.maps {
            map.release(cluster).await;
        }
    }

    async fn add_task<N: NodeApi>(&mut self, cluster: &ClusterOperations<N>, task: TaskId) -> Result<(), ApiProblem> {
        let report = cluster.node().task(task).await?;
        if !report.status.is_terminal() {
            return Err(match report.spec.as_ref().and_then(entry_of) {
                Some((entry, command)) => refusal(format!("task {task} keeps the {entry}"), "")
                    .hint(format!("to remove that with its files: {command}")),
                None => still_open(task),
            });
        }
        self.tasks.insert(task);
        Ok(())
    }

    /// Adds one run of a job.
    async fn add_run<N: NodeApi>(&mut self, cluster: &ClusterOperations<N>, run: BatchId) -> Result<(), ApiProblem> {
        let map = MapJob::with_batch(cluster, run).await?;
        let held = map.as_ref().and_then(MapJob::held_commands);
        self.maps.extend(map);
        let Some((detached, listed)) = held else { return self.add_batch(cluster, run).await };

        if !Job::load(cluster, run).await?.view.is_over() {
            return Err(refusal(format!("job {run} has not ended"), &format!("cancel {run}")));
        }
        self.tasks.extend(listed);

        let Some(detached) = detached else { return Ok(()) };
        match self.add_batch(cluster, detached).await {
            Err(problem) if has_code(&problem, &[ErrorCode::NoBatch]) => Ok(()),
            added => added,
        }
    }

    async fn add_batch<N: NodeApi>(
        &mut self,
        cluster: &ClusterOperations<N>,
        batch: BatchId,
    ) -> Result<(), ApiProblem> {
        let state = BatchState::of(cluster, batch, TaskFilter::first(usize::MAX, Status::ALL)).await?;
        let statuses = &state.found.statuses;
        if let open @ 1.. = statuses.iter().flatten().filter(|status| !status.is_terminal()).count() {
            let why = format!("batch {batch} has not ended: {open} of its {} tasks are open", statuses.len());
            return Err(refusal(why, &format!("cancel {batch}")));
        }
        self.tasks.extend(state.wanted.iter().map(|(_, task)| *task));

        // The tasks that store the parts of a large batch name its inputs, too.
        let (own, silent) = cluster.node().batch(batch, Status::ALL.to_vec()).await?;
        self.internal.extend(own.tasks.iter().map(|(_, task)| *task));
        if !silent.is_empty() {
            self.unknown_tasks += statuses.iter().filter(|status| status.is_none()).count();
        }
        Ok(())
    }
}

impl<N: NodeApi> JobOperations<'_, N> {
    /// Adds the tasks of the job that a text means, and returns its id. Fails unless the job has ended.
    pub(crate) async fn add_to_removal(&self, text: &str, removal: &mut JobRemoval) -> Result<JobId, ApiProblem> {
        let job = self.removal_target(text).await?;
        match job {
            JobId::Task(task) => removal.add_task(self.cluster, task).await?,
            JobId::Batch(batch) => {
                for run in self.runs_of(batch).await {
                    removal.add_run(self.cluster, run).await?;
                }
            }
        }
        Ok(job)
    }

    /// Finds the only task or batch that a text means. `last` is the last submission on this device, which may be a batch.
    async fn removal_target(&self, text: &str) -> Result<JobId, ApiProblem> {
        // A name that a `map` shares with its commands is not ambiguous.
        let target = self.resolve_target(text).await;
        if target.is_ok_and(|target| target.job.is_some() && target.task_id.is_some()) {
            return Ok(JobId::Batch(self.cluster.resolve_own_batch(text).await?));
        }

        let found =
            async { Ok::<_, ApiProblem>(self.cluster.node().task(self.cluster.resolve_own(text).await?).await?) }.await;
        let is_last = text.eq_ignore_ascii_case("last");
        let is_id = text.parse::<TaskId>().is_ok();
        let task = match found {
            Ok(report) if is_last => {
                let batch = report.spec.and_then(|spec| spec.batch);
                return Ok(batch.map_or(JobId::Task(report.id), |place| JobId::Batch(place.batch.whole())));
            }
            Ok(report) if is_id => return Ok(JobId::Task(report.id)),
            Err(problem) if is_last || !has_code(&problem, &[ErrorCode::NotFound, ErrorCode::Unknown]) => {
                return Err(problem);
            }
            found => found.map(|report| report.id),
        };
        let batch = async {
            let batch = self.cluster.resolve_own_batch(text).await?;
            Job::load(self.cluster, batch).await.map(|_| batch)
        };
        match (task, batch.await) {
            // An agent and its job share their id, so its beginning means the same as all of it.
            (Ok(task), Ok(batch)) if task.0 == batch.0 && task.to_string().starts_with(text) => Ok(JobId::Task(task)),
            (Ok(task), Ok(batch)) => {
                let problem = ApiProblem::new(ErrorCode::Ambiguous, format!("a task and a batch match {text:?}"));
                let matches = vec![task.to_string(), batch.to_string()];
                Err(ApiProblem { matches, ..problem }.hint("give the id of the one that you mean"))
            }
            (Err(_), Ok(batch)) => Ok(JobId::Batch(batch)),
            (task, Err(problem)) if has_code(&problem, &[ErrorCode::NoBatch]) => task.map(JobId::Task),
            (_, Err(problem)) => Err(problem),
        }
    }
}

/// The error for files that are needed; `cancel` is the command that ends the need.
pub(crate) fn refusal(why: String, cancel: &str) -> ApiProblem {
    let problem = ApiProblem::new(ErrorCode::InvalidRequest, why);
    ApiProblem { title: "no files were removed".into(), ..problem }
        .hint(format!("wait for its end, or cancel it: rc-node {cancel}"))
}

pub(crate) fn still_open(task: TaskId) -> ApiProblem {
    refusal(format!("task {task} has not ended"), &format!("cancel {task}"))
}

fn has_code(problem: &ApiProblem, codes: &[ErrorCode]) -> bool {
    ErrorCode::from_word(&problem.code).is_some_and(|code| codes.contains(&code))
}
