//! The errors of the typed client.

use rc_node_base::text::strip_os_error_code;
use rc_node_client::client::ClientError;
use rc_node_model::task::error::{ErrorClass, TaskError};
use std::path::PathBuf;

/// A request or a task has failed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum CallError {
    /// No node runs. Nothing was done.
    #[error("no node answers at {}: {}; start one with `rc-node start`", .path.display(), strip_os_error_code(.source))]
    #[non_exhaustive]
    NoNode {
        /// The socket, or the data directory.
        path: PathBuf,
        /// The system's error.
        source: std::io::Error,
    },
    /// The connection broke, or the answer cannot be read. The request may have been carried out.
    #[error("{0}")]
    Connection(String),
    /// The node has refused the request. Nothing was done.
    #[error("{message}")]
    #[non_exhaustive]
    Refused {
        /// The error code of the HTTP API, such as `invalid_request`.
        code: String,
        /// The explanation for people.
        message: String,
    },
    /// No device can run the task, so the client has cancelled it.
    #[error("no device can run the task: {why}")]
    #[non_exhaustive]
    NoDevice {
        /// The requirement that the closest device misses.
        why: String,
    },
    /// The task has failed or timed out, after all its retries.
    #[error("task {task} has failed with {class}: {message}")]
    #[non_exhaustive]
    Failed {
        /// The task's id.
        task: String,
        /// The error class, such as `invalid_payload` or `task_error`.
        class: String,
        /// The handler's message.
        message: String,
    },
    /// The task was cancelled.
    #[error("task {task} was cancelled")]
    #[non_exhaustive]
    Cancelled {
        /// The task's id.
        task: String,
    },
    /// The input cannot be written as JSON. Nothing was submitted.
    #[error("the input cannot be written as JSON: {0}")]
    Input(#[source] serde_json::Error),
    /// The task has completed, but its result is not of the expected type.
    #[error("cannot read the result of task {task}: {why}")]
    #[non_exhaustive]
    Output {
        /// The task's id.
        task: String,
        /// The field that differs, and how.
        why: String,
    },
    /// The source or the target of a blob has failed.
    #[error(transparent)]
    Io(std::io::Error),
    /// A handler cannot wait for a subtask, because too many tasks on its device do so already.
    #[error("{0}")]
    TooManyWaiting(String),
}

impl From<CallError> for TaskError {
    /// A failed subtask has had its retries, so its parent fails with a class that is not retried.
    fn from(error: CallError) -> Self {
        match error {
            CallError::TooManyWaiting(why) => Self::new(ErrorClass::ResourceExhausted, why),
            error => Self::from_error(&error),
        }
    }
}

impl From<ClientError> for CallError {
    fn from(error: ClientError) -> Self {
        match error {
            ClientError::NoDaemon { path, source } => Self::NoNode { path, source },
            ClientError::Problem(ref problem) => {
                Self::Refused { code: problem.code.to_string(), message: error.to_string() }
            }
            ClientError::Broken(_) | ClientError::Nonsense(_) => Self::Connection(error.to_string()),
        }
    }
}
