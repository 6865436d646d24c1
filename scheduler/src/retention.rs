//! Lets an open task keep ended ones from being purged (rule 30a). A *hold* is a task that never runs. It names what it
//! retains among its required permissions, which every version stores and no device grants.

use crate::id::{BatchId, TaskId};
use crate::task::TaskSpec;
use alloc::format;

/// The type of a hold. Other tasks of this type retain nothing.
pub const HOLD_TYPE: &str = "map_job";
/// The permission that marks the agent of a job.
pub const AGENT_PERMISSION: &str = "map";

const BATCH_PREFIX: &str = "retains-batch:";
const TASK_PREFIX: &str = "retains-task:";

/// Something that a task retains.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
#[non_exhaustive]
pub enum RetentionTarget {
    /// The tasks of a batch, with all its parts.
    Batch(BatchId),
    /// One task.
    Task(TaskId),
}

impl RetentionTarget {
    /// Has a task of the type [`HOLD_TYPE`] retain this.
    pub fn add_to(self, hold: &mut TaskSpec) {
        hold.required_permissions.insert(match self {
            Self::Batch(batch) => format!("{BATCH_PREFIX}{batch}"),
            Self::Task(task) => format!("{TASK_PREFIX}{task}"),
        });
    }

    /// All that a task retains.
    pub(crate) fn of(task: TaskId, spec: &TaskSpec) -> impl Iterator<Item = Self> {
        spec.required_permissions.iter().filter_map(move |word| match word.strip_prefix(BATCH_PREFIX) {
            _ if word == AGENT_PERMISSION => Some(Self::Batch(job_of_agent(task))),
            _ if !is_hold(spec) => None,
            Some(batch) => batch.parse().ok().map(BatchId::whole).map(Self::Batch),
            None => word.strip_prefix(TASK_PREFIX)?.parse().ok().map(Self::Task),
        })
    }
}

/// Whether a task is a hold.
#[must_use]
pub fn is_hold(spec: &TaskSpec) -> bool {
    spec.task_type == HOLD_TYPE && !spec.required_permissions.is_empty()
}

/// The job of an agent, which has the same id as its task.
#[must_use]
pub fn job_of_agent(task: TaskId) -> BatchId {
    let mut id = task.0;
    // One id in millions would look like that of a large batch.
    id[11] ^= u8::from(BatchId(id).part().is_some());
    BatchId(id)
}
