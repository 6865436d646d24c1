//! Remembers the tasks with which the newest jobs on this device began. The specification of an ended task is on disk only,
//! so the node could not otherwise tell such a task from the thousands of tasks inside a job.

use rc_node_model::job::{JobId, JobRef};
use rc_scheduler::{BatchId, TaskId, TaskSpec};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// The number of single tasks that are remembered, and that of other jobs. Together they take about 300 KB.
const JOBS_MAX: usize = 2_048;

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
pub(crate) struct JobStarts {
    /// Kept apart, so that no number of single tasks displaces a batch.
    singles: BTreeSet<JobStart>,
    batches: BTreeSet<JobStart>,
}

impl JobStarts {
    /// Adds a task if it begins a job.
    pub(super) fn note(&mut self, task: TaskId, spec: &TaskSpec, submitted_ms: u64) {
        let job = JobRef::of(spec);
        let batch = job.begun_job();
        if batch.is_none() && !job.is_single(task) {
            return;
        }

        self.insert(JobStart { submitted_ms, task, batch });
    }

    fn insert(&mut self, start: JobStart) {
        let starts = if start.batch.is_some() { &mut self.batches } else { &mut self.singles };
        starts.insert(start);
        if starts.len() > JOBS_MAX {
            starts.pop_first();
        }
    }

    pub(crate) fn to_vec(&self) -> Vec<JobStart> {
        self.singles.iter().chain(&self.batches).copied().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn single_tasks_displace_no_batch() {
        let batch = JobStart { submitted_ms: 0, task: TaskId([0; 16]), batch: Some(BatchId([1; 16])) };
        let mut starts = JobStarts::default();
        starts.insert(batch);
        for submitted_ms in 1..=3 * JOBS_MAX as u64 {
            starts.insert(JobStart { submitted_ms, batch: None, ..batch });
        }

        let kept = starts.to_vec();
        assert!(kept.contains(&batch));
        assert_eq!(kept.len(), JOBS_MAX + 1);
    }
}
