//! The fields of a batch that travel with its tasks.

use super::WORD_BYTES_MAX;
use super::number::{Invalid, text};
use crate::base::text::mentions;
use rc_scheduler::TaskSpec;
use serde::{Deserialize, Serialize};

/// Longest description in bytes.
const DESCRIPTION_BYTES_MAX: usize = 4 * 1024;

/// Fields of a batch as a whole. They travel once, with the batch's first task.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BatchHead {
    /// A name for people.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// A description for people.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    /// Whether the batch is a flow: its tasks have names and may depend on each other.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub flow: bool,
}

impl BatchHead {
    /// Checks the name and the description.
    ///
    /// # Errors
    /// The name or the description is too long or empty.
    pub fn new(name: Option<String>, description: Option<String>, flow: bool) -> Result<Self, Invalid> {
        if let Some(text) = &description
            && text.len() > DESCRIPTION_BYTES_MAX
        {
            let message = format!("has {} bytes; the limit is {DESCRIPTION_BYTES_MAX}", text.len());
            return Err(Invalid::new("description", message));
        }
        let name = name.map(|name| text("name", name, WORD_BYTES_MAX)).transpose()?;
        Ok(Self { name, description, flow })
    }

    /// Reads the batch's fields from its first task.
    #[must_use]
    pub fn of(spec: &TaskSpec) -> Self {
        #[derive(Deserialize)]
        struct Extra {
            #[serde(default)]
            batch: BatchHead,
        }
        serde_json::from_slice::<Extra>(&spec.extra).map(|extra| extra.batch).unwrap_or_default()
    }
}

/// Tells the [barriers](crate::plan::flow::Planned::is_barrier) of a flow from the user's tasks. They have the last
/// places of their batch, and are left out of its counts and lists.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct BarrierMarks {
    /// In a barrier: the number of the user's tasks that were submitted before it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) barrier: Option<u32>,
    /// In the first task of a flow: the number of its barriers, if it has any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) barriers: Option<u32>,
}

impl BarrierMarks {
    pub(crate) fn of(spec: &TaskSpec) -> Self {
        mentions(&spec.extra, b"\"barrier")
            .then(|| serde_json::from_slice(&spec.extra).ok())
            .flatten()
            .unwrap_or_default()
    }
}
