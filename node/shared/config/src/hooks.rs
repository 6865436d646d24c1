//! The callbacks of a program that embeds a node.

use rc_scheduler::{DeviceId, TaskId};

/// Receives events of the tasks whose records are on this device or which run here. The methods are called one after
/// the other in a separate task: a slow hook delays the next one, not the node. A hook that is too slow misses events.
pub trait TaskHooks: Send + Sync {
    /// The task was accepted.
    fn on_submit(&self, _task: TaskId) {}
    /// A device was chosen for the next attempt.
    fn on_schedule(&self, _task: TaskId, _device: DeviceId) {}
    /// An attempt has started.
    fn on_start(&self, _task: TaskId) {}
    /// The task reported its progress, in percent.
    fn on_progress(&self, _task: TaskId, _percent: Option<u8>, _text: &str) {}
    /// The task has completed, and its result is recorded.
    fn on_complete(&self, _task: TaskId) {}
    /// The task ended without success: with an error class, or `cancelled`.
    fn on_error(&self, _task: TaskId, _class: &str, _message: &str) {}
}
