//! Describes how an attempt ended. Does not decide whether the task is retried.

use std::time::Duration;

use serde_json::Value;

use crate::handlers::DeviceFault;
use rc_node_base::units::show_duration;
use rc_node_base::usage::ResourceUsage;
use rc_node_handler::TaskContext;
use rc_node_model::task::error::{ErrorClass, TaskError};
use rc_scheduler::BlobRef;

/// Why an attempt was stopped from outside.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum AttemptStopReason {
    /// A user cancelled the task.
    Cancelled,
    /// The device needs its capacity for something else.
    Preempted,
    /// Another device now holds the task's lease.
    LeaseLost,
    /// The node is shutting down.
    Shutdown,
}

/// How an attempt ended. It succeeded if there is no error and it was not stopped.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct ExecutionOutcome {
    /// The result. May be present beside an error, e.g. the output of a failed command.
    pub result: Option<Value>,
    /// The JSON text of the result as the program wrote it. It keeps the digits of long numbers, which `result` rounds.
    pub written_result: Option<String>,
    /// The error.
    pub error: Option<TaskError>,
    /// Whether the error is a timeout.
    pub timed_out: bool,
    /// Whether the error is this device's fault, so that the task may succeed elsewhere.
    pub device_fault: Option<DeviceFault>,
    /// Whether it exceeded a limit that the task asked for, so that no retry can succeed.
    pub over_own_limit: bool,
    /// Why it was stopped, if it was.
    pub stopped: Option<AttemptStopReason>,
    /// Whether it ignored the stop and was abandoned; one of its threads may still run.
    pub abandoned: bool,
    /// The kept part of its standard output.
    pub stdout: String,
    /// The kept part of its standard error.
    pub stderr: String,
    /// The bytes of `stdout` if they are not UTF-8, which the text cannot hold.
    pub stdout_bytes: Option<Vec<u8>>,
    /// The bytes of `stderr` if they are not UTF-8.
    pub stderr_bytes: Option<Vec<u8>>,
    /// Names the streams, `stdout` and `stderr`, of which only the beginning was kept.
    pub cut: Vec<&'static str>,
    /// Resources that it used.
    pub usage: ResourceUsage,
    /// Blobs that it stored.
    pub blobs: Vec<BlobRef>,
    /// Time from start to end.
    pub duration: Duration,
}

impl ExecutionOutcome {
    /// The outcome of an attempt that never started.
    pub(super) fn failed(error: TaskError) -> Self {
        Self { error: Some(error), ..Self::default() }
    }

    /// The outcome of an attempt that this device cannot start.
    pub(super) fn unable(error: TaskError) -> Self {
        Self { device_fault: Some(DeviceFault::Unable), ..Self::failed(error) }
    }

    /// The outcome of a handler that returned.
    pub(super) fn of(returned: Result<Value, TaskError>) -> Self {
        match returned {
            Ok(value) => Self { result: Some(value), ..Self::default() },
            Err(mut error) => {
                let result = error.result.take().map(|boxed| *boxed);
                Self { result, timed_out: error.class == ErrorClass::TimeoutError, ..Self::failed(error) }
            }
        }
    }

    /// Turns the outcome into a timeout, and keeps any result. The message names the limit with `limit_name`.
    pub(super) fn timed_out(self, limit: Duration, limit_name: &str) -> Self {
        let message = format!("did not finish within {}, {limit_name}", show_duration(limit));
        let error = Some(TaskError::new(ErrorClass::TimeoutError, message));
        Self { error, timed_out: true, ..self }
    }

    /// Makes a timeout final, because a retry would run beside the abandoned handler.
    pub(super) fn without_retry(mut self) -> Self {
        if let Some(error) = &mut self.error {
            error.message.push_str("; not retried, because its handler is still running");
        }
        Self { over_own_limit: true, device_fault: None, ..self }
    }

    /// Turns the outcome into a stop. Being cancelled is not an error.
    pub(super) fn stopped(self, why: AttemptStopReason) -> Self {
        let preempted = |message| Some(TaskError::new(ErrorClass::Preempted, message));
        let error = match why {
            AttemptStopReason::Cancelled => None,
            AttemptStopReason::Preempted => {
                preempted("the device needed its capacity, or its owner has withdrawn a permission")
            }
            AttemptStopReason::LeaseLost => preempted("another device has taken over the task"),
            AttemptStopReason::Shutdown => preempted("the device is shutting down"),
        };
        Self { error, stopped: Some(why), timed_out: false, ..self }
    }

    /// Adds output, usage and blobs from the context.
    pub(super) fn with_context(mut self, ctx: &TaskContext) -> Self {
        let (stdout, stderr) = ctx.captured();
        let streams = [("stdout", stdout.truncated), ("stderr", stderr.truncated)];
        self.cut = streams.into_iter().filter_map(|(name, truncated)| truncated.then_some(name)).collect();

        self.stdout = stdout.text();
        self.stderr = stderr.text();
        self.stdout_bytes = stdout.not_text();
        self.stderr_bytes = stderr.not_text();

        if self.result.is_some() {
            self.written_result = ctx.written_result().map(str::to_owned);
        }
        self.usage = ctx.usage();
        self.blobs = ctx.blobs_made();

        let failed_by_itself = self.error.is_some() && self.stopped.is_none() && !self.timed_out;
        self.device_fault = if failed_by_itself { ctx.device_fault() } else { None };
        self.over_own_limit = failed_by_itself && ctx.is_over_own_limit();
        self
    }
}
