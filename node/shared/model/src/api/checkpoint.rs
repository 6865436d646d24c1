//! The checkpoints of a task in answers.

use serde::{Deserialize, Serialize};

/// The checkpoints of a task that asks for them, as the devices that are online know them.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
#[non_exhaustive]
pub struct CheckpointView {
    /// The number of the newest checkpoint, from 1; `null` if there is none.
    pub number: Option<u64>,
    /// When it was made.
    pub made_at: Option<String>,
    /// The length of its files.
    pub bytes: Option<u64>,
    /// The blob of its directory.
    pub blob: Option<String>,
    /// The online devices that have it.
    pub devices: Vec<String>,
    /// The checkpoint from which the latest attempt started; `null` for the beginning.
    pub resumed_from: Option<u64>,
    /// Why that attempt did not start from the newest checkpoint.
    pub fallback: Option<String>,
    /// Why no checkpoints are made now, or why they get no copies.
    pub problem: Option<String>,
}
