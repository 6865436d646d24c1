//! Describes why a task failed. The class names are part of the wire format.

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The class of a failure.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ErrorClass {
    /// A network connection failed.
    NetworkError,
    /// The task did not finish in time.
    TimeoutError,
    /// The device ran short of memory, processes, open files or disk space.
    ResourceExhausted,
    /// The device is gone.
    DeviceLost,
    /// The attempt was stopped because the device needed its capacity for something else.
    Preempted,
    /// The payload is invalid, so a retry cannot help.
    InvalidPayload,
    /// The device's owner does not grant what the task needs.
    PermissionDenied,
    /// This device or this version does not support the operation.
    UnsupportedOperation,
    /// The task itself failed: an exception, a non-zero exit.
    TaskError,
    /// A task that this one depends on failed.
    DependencyFailed,
}

impl ErrorClass {
    /// The wire name.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::NetworkError => "network_error",
            Self::TimeoutError => "timeout_error",
            Self::ResourceExhausted => "resource_exhausted",
            Self::DeviceLost => "device_lost",
            Self::Preempted => "preempted",
            Self::InvalidPayload => "invalid_payload",
            Self::PermissionDenied => "permission_denied",
            Self::UnsupportedOperation => "unsupported_operation",
            Self::TaskError => "task_error",
            Self::DependencyFailed => "dependency_failed",
        }
    }

    /// Whether another attempt, perhaps on another device, may succeed. A task's own retry rules take precedence.
    pub fn is_retryable(self) -> bool {
        matches!(
            self,
            Self::NetworkError | Self::TimeoutError | Self::ResourceExhausted | Self::DeviceLost | Self::Preempted
        )
    }
}

impl std::fmt::Display for ErrorClass {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.as_str())
    }
}

/// A failed task.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
#[error("{class}: {message}")]
pub struct TaskError {
    /// The kind of failure.
    pub class: ErrorClass,
    /// An explanation for people.
    pub message: String,
    /// The partial result: a command that exits with 3 still has output. Boxed, because most errors have none and every
    /// handler returns this type by value.
    pub result: Option<Box<Value>>,
}

impl TaskError {
    /// An error without a partial result.
    pub fn new(class: ErrorClass, message: impl Into<String>) -> Self {
        Self { class, message: message.into(), result: None }
    }

    /// Adds a partial result.
    #[must_use]
    pub fn with_result(mut self, result: Value) -> Self {
        self.result = Some(Box::new(result));
        self
    }

    /// [`ErrorClass::InvalidPayload`]
    pub fn invalid(message: impl Into<String>) -> Self {
        Self::new(ErrorClass::InvalidPayload, message)
    }

    /// [`ErrorClass::TaskError`]
    pub fn task(message: impl Into<String>) -> Self {
        Self::new(ErrorClass::TaskError, message)
    }

    /// The error of a handler that stops because it was cancelled. The executor replaces it with the actual reason.
    pub fn stopped() -> Self {
        Self::new(ErrorClass::Preempted, "stopped before it finished")
    }
}
