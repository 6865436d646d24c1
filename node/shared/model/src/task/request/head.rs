//! The fields of a batch that travel with its tasks.

use super::WORD_BYTES_MAX;
use super::number::{InvalidRequest, text};
pub use crate::task::metadata::BatchHead;
use crate::task::metadata::TaskMetadata;
use rc_scheduler::TaskSpec;

/// Longest description in bytes.
pub(crate) const DESCRIPTION_BYTES_MAX: usize = 4 * 1024;

impl BatchHead {
    /// Checks the name and the description.
    ///
    /// # Errors
    /// The name or the description is too long or empty.
    pub fn new(name: Option<String>, description: Option<String>, flow: bool) -> Result<Self, InvalidRequest> {
        if let Some(text) = &description
            && text.len() > DESCRIPTION_BYTES_MAX
        {
            let message = format!("has {} bytes; the limit is {DESCRIPTION_BYTES_MAX}", text.len());
            return Err(InvalidRequest::new("description", message));
        }
        let name = name.map(|name| text("name", name, WORD_BYTES_MAX)).transpose()?;
        Ok(Self { name, description, flow })
    }
}

/// Tells the [barriers](crate::flow::PlannedTask::is_barrier) of a flow from the user's tasks. They have the last
/// places of their batch, and are left out of its counts and lists.
#[derive(Debug, Clone, Copy, Default)]
pub struct BarrierMarks {
    /// In a barrier: the number of the user's tasks that were submitted before it.
    pub barrier: Option<u32>,
    /// In the first task of a flow: the number of its barriers, if it has any.
    pub barriers: Option<u32>,
}

impl BarrierMarks {
    /// The marks of a task.
    pub fn of(spec: &TaskSpec) -> Self {
        let metadata = TaskMetadata::mentioning(spec, b"\"barrier");
        Self { barrier: metadata.barrier.read(), barriers: metadata.barriers.read() }
    }
}
