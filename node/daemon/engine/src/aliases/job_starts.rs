//! Remembers the tasks with which the newest jobs on this device began. The specification of an ended task is on disk only,
//! so the node could not otherwise tell such a task from the thousands of tasks inside a job.

use rc_node_model::job::{JobId, JobRef};
use rc_scheduler::{BatchId, TaskId, TaskSpec};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// The number of jobs that are remembered. They take about 300 KB.
const JOBS_MAX: usize = 4_096;

/// A task that stands for its job. A newer one is greater.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct JobStart {
    pub(crate) submitted_ms: u64,
    pub(crate) task: TaskId,
    /// The id of the job, unless the task is a job by itself.
    pub(crate) batch: Option<BatchId>,
}

impl JobStart {
    pub(crate) fn job(&self) -> JobId {
        self.batch.map_or(JobId::Task(self.task), JobId::Batch)
    }
}

/// The first tasks of the newest jobs. A purged task stays until newer ones displace it, so readers check that it exists.
#[derive(Debug, Default)]
pub(crate) struct JobStarts(BTreeSet<JobStart>);

impl JobStarts {
    /// Adds a task if it begins a job.
    pub(super) fn note(&mut self, task: TaskId, spec: &TaskSpec, submitted_ms: u64) {
        let job = JobRef::of(spec);
        let batch = job.begun_job();
        if batch.is_none() && !job.is_single(task) {
            return;
        }

        self.0.insert(JobStart { submitted_ms, task, batch });
        if self.0.len() > JOBS_MAX {
            self.0.pop_first();
        }
    }

    pub(crate) fn to_vec(&self) -> Vec<JobStart> {
        self.0.iter().copied().collect()
    }
}
