//! Runs the failed commands of a `map` again as they were, for `retry` without `--fresh`.

use super::MapJob;
use crate::handle::NodeApi;
use crate::jobs::JobOperations;
use crate::jobs::batch::state::is_open;
use crate::jobs::batch::{done_to, retry_all};
use crate::jobs::single::reopen_task;
use crate::operations::ClusterOperations;
use rc_node_model::api::{BatchDone, BatchView, is_bad_end};
use rc_node_model::map_job::MapProgress;
use rc_node_model::problem::ApiProblem;
use rc_node_model::reports::TaskReport;
use rc_scheduler::{Status, TaskId};

impl MapJob {
    /// Starts the agent again, which does what is left; or retries the tasks, whose results wait for `attach`.
    pub(in crate::jobs) async fn retry<N: NodeApi>(
        mut self,
        cluster: &ClusterOperations<N>,
        view: BatchView,
        with_cancelled: bool,
    ) -> Result<BatchDone, ApiProblem> {
        let wanted = view.failed + if with_cancelled { view.cancelled } else { 0 };
        let mut done = done_to(view, Vec::<(usize, Result<Status, ApiProblem>)>::new());
        let why = match &self.process_task {
            _ if wanted == 0 => return Ok(done),
            _ if self.is_running() => self.why_no_retry().unwrap_or_default(),
            Some(agent) if self.has_agent => {
                cluster.node().reopen(agent.id).await?;
                return Ok(BatchDone { tasks: wanted, ..done });
            }
            _ => {
                done.tasks = self.retry_tasks(cluster, with_cancelled).await?.min(wanted);
                self.advice_to_resume()
            }
        };

        done.refused = wanted - done.tasks;
        Ok(BatchDone { why: (done.refused > 0).then_some(why), ..done })
    }

    /// Lets the result of a command that was retried alone wait for `attach`.
    pub(in crate::jobs) async fn note_retry<N: NodeApi>(
        mut self,
        cluster: &ClusterOperations<N>,
        task: TaskId,
    ) -> Result<(), ApiProblem> {
        if self.has_agent || self.is_running() {
            return Ok(());
        }
        let MapProgress { commands, failed, detached, .. } = &mut self.progress;
        match commands.iter_mut().find(|listed| listed.task_id == Some(task.to_string())) {
            Some(listed) => *failed = failed.saturating_sub(listed.error.take().map_or(0, |_| listed.files)),
            None if detached.is_none() => return Ok(()),
            None => {}
        }
        self.hold_again(cluster).await
    }

    /// A new report retains the new results, also if an `attach` under way releases the earlier one.
    async fn hold_again<N: NodeApi>(&mut self, cluster: &ClusterOperations<N>) -> Result<(), ApiProblem> {
        self.progress.number += 1;
        self.progress.is_last = true;
        JobOperations::new(cluster).report_map_job(&self.id.to_string(), self.progress.clone()).await?;
        self.release(cluster).await;
        Ok(())
    }

    /// Returns the number of their files.
    async fn retry_tasks<N: NodeApi>(
        &mut self,
        cluster: &ClusterOperations<N>,
        with_cancelled: bool,
    ) -> Result<usize, ApiProblem> {
        let mut files = 0;
        for listed in &mut self.progress.commands {
            let Some(Ok(task)) = listed.task_id.as_ref().map(|task| task.parse()) else { continue };
            let is_wanted = |status| is_bad_end(status) || (with_cancelled && status == Status::Cancelled);
            let Ok(TaskReport { status, .. }) = cluster.node().task(task).await else { continue };
            // The task may have been retried since its failure was reported.
            let is_retried = listed.error.is_some() && (is_open(Some(status)) || status == Status::Completed);
            if is_retried || (is_wanted(status) && reopen_task(cluster, task).await.is_ok()) {
                files += listed.files as usize;
                self.progress.failed =
                    self.progress.failed.saturating_sub(listed.error.take().map_or(0, |_| listed.files));
            }
        }
        if files > 0 || self.detached().is_some() {
            self.hold_again(cluster).await?;
        }

        if let Some((batch, detached)) = self.detached() {
            let (retried, commands) = retry_all(cluster, batch, with_cancelled).await?;
            files += (retried.tasks * detached).div_ceil(commands.max(1));
        }
        Ok(files)
    }
}
