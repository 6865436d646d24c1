//! Describes why a task failed. The class names are part of the wire format.

use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::error::Error;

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

    /// An [`ErrorClass::TaskError`] with the messages of an error and its sources. A `TaskError` stays as it is.
    pub fn from_error(error: &(dyn Error + 'static)) -> Self {
        if let Some(own) = error.downcast_ref::<Self>() {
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

    /// The error of a handler that stops because it was cancelled. The executor replaces it with the actual reason.
    pub fn stopped() -> Self {
        Self::new(ErrorClass::Preempted, "stopped before it finished")
    }
}

/// Lets `?` in a handler turn these errors into a [`TaskError`] of the class `task_error`. A blanket implementation is
/// not possible, because `TaskError` is an error itself.
macro_rules! from_errors {
    ($($error:ty),* $(,)?) => {$(
        impl From<$error> for TaskError {
            fn from(error: $error) -> Self {
                Self::from_error(&error)
            }
        }
    )*};
}

from_errors!(
    std::array::TryFromSliceError,
    std::char::ParseCharError,
    std::env::VarError,
    std::fmt::Error,
    std::io::Error,
    std::net::AddrParseError,
    std::num::ParseFloatError,
    std::num::ParseIntError,
    std::num::TryFromIntError,
    std::str::ParseBoolError,
    std::str::Utf8Error,
    std::string::FromUtf8Error,
    std::time::SystemTimeError,
    rc_scheduler::ParseHashError,
    serde_json::Error,
    tokio::task::JoinError,
    tokio::time::error::Elapsed,
);

impl From<Box<dyn Error>> for TaskError {
    fn from(error: Box<dyn Error>) -> Self {
        Self::from_error(&*error)
    }
}

impl From<Box<dyn Error + Send + Sync>> for TaskError {
    fn from(error: Box<dyn Error + Send + Sync>) -> Self {
        Self::from_error(&*error)
    }
}
