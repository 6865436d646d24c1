//! The errors of a task, and of the worker itself.

use serde::Serialize;
use std::any::Any;
use std::error::Error;
use std::fmt::{self, Display};
use std::io;
use std::path::PathBuf;

/// The class of a failure, which decides whether the task is retried.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum ErrorClass {
    /// The task itself failed. Not retried by default.
    TaskError,
    /// The payload is invalid. Tried only on another version of the handler.
    InvalidPayload,
    /// The task may not do what it needs. Not retried by default.
    PermissionDenied,
    /// This device or this version does not support the operation. Not retried by default.
    UnsupportedOperation,
    /// A network connection failed. Retried.
    NetworkError,
    /// Something did not finish in time. Retried.
    TimeoutError,
    /// The device ran short of something. Retried.
    ResourceExhausted,
}

/// The failure of a task. `?` turns any [`Error`] into one of the class `task_error`, so this type cannot implement
/// `Error` itself.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct TaskError {
    /// The kind of failure.
    pub class: ErrorClass,
    /// An explanation for people.
    pub message: String,
}

impl TaskError {
    /// An error of this class.
    pub fn new(class: ErrorClass, message: impl Into<String>) -> Self {
        Self { class, message: message.into() }
    }

    /// [`ErrorClass::TaskError`]
    pub fn task(message: impl Into<String>) -> Self {
        Self::new(ErrorClass::TaskError, message)
    }

    /// [`ErrorClass::InvalidPayload`]
    pub fn invalid(message: impl Into<String>) -> Self {
        Self::new(ErrorClass::InvalidPayload, message)
    }

    /// Converts whatever a handler returns as its error. A `TaskError` keeps its class, also in a box.
    pub(crate) fn of_handler(error: impl Display + 'static) -> Self {
        let any: &dyn Any = &error;
        if let Some(own) = any.downcast_ref::<Self>() {
            own.clone()
        } else if let Some(boxed) = any.downcast_ref::<Box<dyn Error>>() {
            Self::with_sources(&**boxed)
        } else if let Some(boxed) = any.downcast_ref::<Box<dyn Error + Send + Sync>>() {
            Self::with_sources(&**boxed)
        } else {
            // With `#`, the errors of anyhow and eyre include their causes.
            Self::task(format!("{error:#}"))
        }
    }

    fn with_sources(error: &(dyn Error + 'static)) -> Self {
        if let Some(StandardError(own)) = error.downcast_ref() {
            return own.clone();
        }

        let mut message = error.to_string();
        for source in std::iter::successors(error.source(), |&source| source.source()) {
            // Many errors repeat their source in their own message.
            let cause = source.to_string();
            if !message.contains(&cause) {
                message = format!("{message}: {cause}");
            }
        }
        Self::task(message)
    }
}

impl Display for TaskError {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.message)
    }
}

impl<E: Error + 'static> From<E> for TaskError {
    fn from(error: E) -> Self {
        Self::with_sources(&error)
    }
}

#[derive(Debug, thiserror::Error)]
#[error("{0}")]
struct StandardError(TaskError);

impl From<TaskError> for Box<dyn Error> {
    fn from(error: TaskError) -> Self {
        Box::new(StandardError(error))
    }
}

impl From<TaskError> for Box<dyn Error + Send + Sync> {
    fn from(error: TaskError) -> Self {
        Box::new(StandardError(error))
    }
}

/// A request of a handler to the cluster has failed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum CallError {
    /// The node has refused the request.
    #[error("{message}")]
    #[non_exhaustive]
    Refused {
        /// The error code of the HTTP API, such as `invalid_request`.
        code: String,
        /// The explanation for people.
        message: String,
    },
    /// The subtask has failed after all its retries.
    #[error("task {task} has failed with {class}: {message}")]
    #[non_exhaustive]
    Failed {
        /// The subtask's id.
        task: String,
        /// The error class, such as `task_error`.
        class: String,
        /// The handler's message.
        message: String,
    },
    /// The subtask was cancelled.
    #[error("task {task} was cancelled")]
    #[non_exhaustive]
    Cancelled {
        /// The subtask's id.
        task: String,
    },
    /// The input cannot be written as JSON.
    #[error("the input cannot be written as JSON: {0}")]
    Input(#[source] serde_json::Error),
    /// The subtask has completed, but its result is not of the expected type.
    #[error("cannot read the result of task {task}: {why}")]
    #[non_exhaustive]
    Output {
        /// The subtask's id.
        task: String,
        /// The field that differs, and how.
        why: String,
    },
    /// The context was used after its task had ended.
    #[error("the task has ended")]
    TaskEnded,
    /// The pipes to the node, or the target of a blob, have failed.
    #[error(transparent)]
    Io(#[from] io::Error),
}

/// A worker cannot offer its task types.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum WorkerError {
    /// Two handlers have the same name.
    #[error("the task type `{0}` has two handlers; give each its own name")]
    Duplicate(String),
    /// A path of [`Worker::files`](crate::Worker::files) or [`Worker::writable`](crate::Worker::writable) is unusable.
    #[error("cannot use {}: {source}", .path.display())]
    #[non_exhaustive]
    Path {
        /// The path.
        path: PathBuf,
        /// The system's error.
        source: io::Error,
    },
    /// No node runs.
    #[error("no node answers in {}: {source}; start one with `rc-node start`", .data_dir.display())]
    #[non_exhaustive]
    NoNode {
        /// The node's data directory.
        data_dir: PathBuf,
        /// The system's error.
        source: io::Error,
    },
    /// The node has refused the offer.
    #[error("the node refuses this worker: {message}")]
    #[non_exhaustive]
    Refused {
        /// The error code of the HTTP API.
        code: String,
        /// The explanation for people.
        message: String,
    },
    /// The program's own path, arguments or directory cannot be passed to the node.
    #[error("cannot describe this program to the node: {0}")]
    Program(#[source] io::Error),
}
