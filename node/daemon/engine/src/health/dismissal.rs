//! Notes for all devices that the user has dealt with the failures of a job. The note is a task that never runs, whose id
//! follows from the latest failure, so another failure raises the alarm again.

use super::HealthOperations;
use super::tasks::{ended_ms, failed_tasks, groups};
use crate::handle::NodeApi;
use crate::jobs::never_run;
use crate::operations::ClusterOperations;
use rc_node_model::catalog::MAP_JOB_KEPT_AS;
use rc_node_model::job::JobId;
use rc_node_model::problem::ApiProblem;
use rc_node_model::reports::TaskReport;
use rc_scheduler::{NewTask, TaskSpec};
use std::collections::BTreeSet;

fn note_for(failed: &[&TaskReport]) -> NewTask {
    let (ended_ms, task) = failed.iter().map(|task| (ended_ms(task), task.id)).max().unwrap_or_default();
    // Lists of tasks hide this type.
    let spec = TaskSpec { idempotency_key: Some(format!("dismissed/{task}/{ended_ms}")), ..never_run(MAP_JOB_KEPT_AS) };
    NewTask::new(spec, b"{}".to_vec().into())
}

/// Whether the user has dealt with these failed tasks of one job.
pub(super) async fn is_dismissed<N: NodeApi>(cluster: &ClusterOperations<N>, failed: &[&TaskReport]) -> bool {
    let Ok(Some(note)) = note_for(failed).keyed_id() else { return false };
    cluster.node().task(note).await.is_ok()
}

impl<N: NodeApi> HealthOperations<'_, N> {
    /// Ends the alarms about the jobs and tasks with these whole ids, and returns their number.
    pub async fn dismiss_failures(&self, ids: &BTreeSet<String>) -> Result<usize, ApiProblem> {
        let failed = failed_tasks(self.cluster).await?;
        let is_named =
            |task: &&TaskReport| ids.contains(&task.id.to_string()) || ids.contains(&JobId::of(task).to_string());
        let mut jobs = groups(failed.iter(), JobId::of);
        jobs.retain(|tasks| tasks.iter().all(is_named));

        for tasks in &jobs {
            for note in self.cluster.node().submit(vec![note_for(tasks)], None).await?.tasks {
                self.cluster.node().cancel(note).await?;
            }
        }
        Ok(jobs.len())
    }
}
