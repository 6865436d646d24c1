//! The reasons why a task is where it is, as the node reports them.

use crate::reasons::CodedReason;
use rc_scheduler::{DeviceId, Epoch, ErrorClass, ExplanationRow, Reason, Status, TaskId};

/// Why a task is where it is.
#[derive(Clone, Debug)]
pub struct TaskExplanation {
    /// The task; `None` for a planned one.
    pub task: Option<TaskId>,
    /// Its task type.
    pub task_type: String,
    /// The submitter whose turn it uses, if the task names one; otherwise it counts for the device that accepted it.
    pub submitter: Option<String>,
    /// The device that accepted it.
    pub accepted_by: Option<DeviceId>,
    /// The current status.
    pub status: Status,
    /// Why it does not continue.
    pub reason: Option<Reason>,
    /// The reason in words.
    pub detail: Option<String>,
    /// The reason with its code, in plain words.
    pub cause: Option<CodedReason>,
    /// Earliest start of the next attempt in milliseconds since 1970, by the clock of the device whose attempt failed.
    pub not_before_wall_ms: Option<u64>,
    /// Why it failed, if it did.
    pub error: Option<(ErrorClass, String)>,
    /// Its last placement, or the one that led to its result.
    pub placed: Option<DecidedPlacement>,
    /// Hash of the view that the explanation is based on.
    pub view_hash: u64,
    /// How well each device fits the task now, the best first.
    pub rows: Vec<ExplanationRow>,
}

/// A placement as it was decided.
#[derive(Clone, Debug)]
pub struct DecidedPlacement {
    /// The chosen device.
    pub device: DeviceId,
    /// The coordinator that decided.
    pub guardian: DeviceId,
    /// The epoch of the lease.
    pub epoch: Epoch,
    /// The number of the attempt.
    pub attempt: u32,
    /// The device's score at that time, in parts per million. Its terms are not stored.
    pub score_ppm: u32,
    /// The result of the attempt.
    pub outcome: String,
}
