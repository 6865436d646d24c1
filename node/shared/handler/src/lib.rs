//! The interface of task types: a [`TaskHandler`] takes one payload and a [`TaskContext`], and returns one value or one
//! [`TaskError`]. Knows no handler, and not how handlers are run.

#![forbid(unsafe_code)]

mod blobs;
mod context;
mod settings;
mod subtasks;
mod suspension;

pub use blobs::BlobAccess;
pub use context::{CapturedOutput, TaskContext, TaskInfo, TaskSink};
pub use rc_node_model::task::output::{OutputStream, STREAM_BYTES_MAX};
pub use settings::{AttemptScope, AttemptSettings, CacheScope, CpuDemandReporter, OtherDevice, RerunOptions};
pub use subtasks::{SubtaskSettings, SubtaskWait, WaitingParents};
pub use suspension::{SuspensionChanges, SuspensionState, SuspensionTerms};

use async_trait::async_trait;
use rc_node_model::json::payload_fields::PassedOn;
use rc_node_model::task::error::TaskError;
use rc_node_model::task_types::built_in;
use serde_json::Value;

/// Permissions that the owner of a device must grant before tasks of some types may run there.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum TaskPermission {
    /// `read_files`
    ReadFiles,
    /// `write_files`
    WriteFiles,
    /// `network_access`
    NetworkAccess,
    /// `system_commands`
    SystemCommands,
}

impl TaskPermission {
    /// The wire name.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::ReadFiles => "read_files",
            Self::WriteFiles => "write_files",
            Self::NetworkAccess => "network_access",
            Self::SystemCommands => "system_commands",
        }
    }
}

/// One task type. Implement it and put it into a `HandlerRegistry` to add a type to a device.
#[async_trait]
pub trait TaskHandler: Send + Sync {
    /// The name that tasks give as `task_type`.
    fn task_type(&self) -> &str;

    /// Permissions that every task of this type needs, whatever its payload.
    fn permissions(&self) -> &[TaskPermission] {
        &[]
    }

    /// Whether a second run could be noticed outside the task's result. Placement avoids running such tasks twice. By
    /// default `true`, except for built-in types that are known to do no harm.
    fn side_effects(&self) -> bool {
        built_in(self.task_type()).is_none_or(|known| known.side_effects)
    }

    /// Whether [`execute`](Self::execute) never blocks its thread for more than a few microseconds between two awaits.
    ///
    /// `false`, the safe answer, gives every task its own thread and runtime, so that a handler that computes or blocks cannot hold
    /// up the node. `true` saves the thread, which allows thousands of such tasks per second.
    fn runs_inline(&self) -> bool {
        false
    }

    /// Identifies the version of the handler's code. A payload that one version rejects is tried on another.
    fn fingerprint(&self) -> Option<String> {
        None
    }

    /// The part of the payload that the handler takes as text, without looking into it.
    #[doc(hidden)]
    fn passes_on(&self) -> PassedOn {
        PassedOn::Nothing
    }

    /// Runs one task. A handler should return soon after [`TaskContext::cancelled`]; the executor abandons one that
    /// does not.
    ///
    /// # Errors
    /// The class of the error decides whether the task is retried, see
    /// [`ErrorClass::is_retryable`](rc_node_model::task::error::ErrorClass::is_retryable).
    async fn execute(&self, ctx: TaskContext, payload: Value) -> Result<Value, TaskError>;
}
