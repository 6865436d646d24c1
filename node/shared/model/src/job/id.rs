//! The id of a job of any kind.

use super::JobRef;
use crate::reports::TaskReport;
use rc_scheduler::{BatchId, TaskId};
use std::fmt;

/// The id of a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum JobId {
    /// A single task.
    Task(TaskId),
    /// A batch, a flow or a `map`. The cluster stores each of them as a batch.
    Batch(BatchId),
}

impl JobId {
    /// The job of a task. A task whose specification is unknown counts as a job by itself.
    #[must_use]
    pub fn of(task: &TaskReport) -> Self {
        task.spec.as_ref().map_or(Self::Task(task.id), |spec| JobRef::of(spec).id(task.id))
    }

    /// The id of the batch, the flow or the `map`; `None` for a single task.
    #[must_use]
    pub const fn batch(self) -> Option<BatchId> {
        match self {
            Self::Task(_) => None,
            Self::Batch(batch) => Some(batch),
        }
    }
}

impl fmt::Display for JobId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Task(task) => task.fmt(f),
            Self::Batch(batch) => batch.fmt(f),
        }
    }
}
