//! The kinds of jobs, and the ways in which they differ for a user.

use super::labels::map_of_detached_batch;
use crate::api::{BatchView, JobView};
use rc_scheduler::BatchId;

/// The kind of a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JobKind {
    /// A single task.
    Task,
    /// Tasks that were submitted together.
    Batch,
    /// A batch whose tasks have names and may depend on each other.
    Flow,
    /// A command for each of many files; see [`crate::map_job`].
    Map,
}

impl JobKind {
    /// The value of the field `kind` in JSON.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            Self::Task => "task",
            Self::Batch => "batch",
            Self::Flow => "flow",
            Self::Map => "map",
        }
    }

    /// Reads the field `kind`. An unknown kind, which a later release may send, counts as a batch.
    fn from_word(word: &str) -> Self {
        [Self::Task, Self::Flow, Self::Map].into_iter().find(|kind| kind.word() == word).unwrap_or(Self::Batch)
    }

    /// Whether the job's numbers count files instead of tasks. Such a job does not list a task for each file.
    #[must_use]
    pub const fn counts_files(self) -> bool {
        matches!(self, Self::Map)
    }

    /// The noun for the things that the job counts.
    #[must_use]
    pub const fn unit(self) -> &'static str {
        if self.counts_files() { "file" } else { "task" }
    }

    /// Whether the job writes its results to the device that has its inputs. The user fetches the results of other jobs.
    /// The route [`MAP_JOB`](crate::routes::MAP_JOB) describes such a job further.
    #[must_use]
    pub const fn writes_own_results(self) -> bool {
        matches!(self, Self::Map)
    }
}

impl BatchView {
    /// The kind of the job.
    #[must_use]
    pub fn job_kind(&self) -> JobKind {
        JobKind::from_word(&self.kind)
    }

    /// The job that this batch is only a part of: the `map` that has detached these commands.
    #[must_use]
    pub fn parent_job(&self) -> Option<BatchId> {
        map_of_detached_batch(self.name.as_deref()?)
    }
}

impl JobView {
    /// The kind of the job.
    #[must_use]
    pub fn job_kind(&self) -> JobKind {
        JobKind::from_word(&self.kind)
    }
}
