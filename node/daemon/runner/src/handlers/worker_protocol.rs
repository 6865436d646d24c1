//! The messages of version 2 of the worker protocol, which the manual's page `worker-protocol` describes. Does no input or
//! output.
//!
//! A parent task with one subtask looks like this:
//!
//! ```text
//! node     {"task":{"id":"01j…","attempt":1,"epoch":1,"traceparent":null,"payload":{"width":800}}}
//! process  {"submit":{"id":1,"tasks":[{"task_type":"resize","payload":{"width":800}}]}}
//! node     {"answer":{"id":1,"value":["01k…"]}}
//! process  {"wait":{"id":2,"task":"01k…"}}
//! node     {"answer":{"id":2,"value":{"status":"completed","result":64000}}}
//! process  {"result":64000}
//! ```

use bytes::Bytes;
use futures_util::future::BoxFuture;
use rc_node_model::api::TaskRequest;
use rc_node_model::problem::ApiProblem;
use rc_node_model::task::error::{ErrorClass, TaskError};
use rc_scheduler::TaskId;
use serde::Deserialize;
use serde_json::json;
use serde_json::value::RawValue;
use std::time::Duration;

/// The version that has these messages.
pub const VERSION: u32 = 2;
/// Tells a process that the node speaks [`VERSION`] with it.
pub const VERSION_VARIABLE: &str = "RC_WORKER_PROTOCOL";

/// Longest result of a worker's handler, which returns values such as images and arrays.
pub const RESULT_BYTES_MAX: usize = 16 << 20;
/// Longest error message of a handler.
pub const ERROR_BYTES_MAX: usize = 1_000;
/// Only the end of a longer traceback is kept.
const TRACEBACK_BYTES_MAX: usize = 32 << 10;

/// The operations of the node's API that a handler's process may use.
pub trait SubtaskApi: Send + Sync {
    /// Submits all tasks or none, as part of a trace.
    fn submit<'a>(
        &'a self,
        tasks: Vec<TaskRequest>,
        traceparent: Option<&'a str>,
    ) -> BoxFuture<'a, Result<Vec<TaskId>, ApiProblem>>;

    /// The JSON of a task's result when it has ended, or of its state after `wait`.
    fn result(&self, task: TaskId, wait: Duration) -> BoxFuture<'_, Result<Bytes, ApiProblem>>;

    /// Cancels a task, and returns the word for its status.
    fn cancel(&self, task: TaskId) -> BoxFuture<'_, Result<&'static str, ApiProblem>>;
}

/// A line from the process.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "snake_case")]
#[expect(missing_docs, reason = "the manual describes each message")]
pub enum ProcessMessage {
    Result(Box<RawValue>),
    Error(HandlerFailure),
    Rejected(String),
    Unable(HandlerFailure),
    Progress {
        percent: f64,
        #[serde(default)]
        text: String,
    },
    Submit {
        id: u64,
        tasks: Box<RawValue>,
    },
    Wait {
        id: u64,
        task: String,
        seconds: Option<f64>,
    },
    Cancel {
        id: u64,
        task: String,
    },
    PutBlob {
        id: u64,
        bytes: u64,
    },
    GetBlob {
        id: u64,
        blob: String,
    },
}

/// An error that a process reports.
#[derive(Debug, Deserialize)]
pub struct HandlerFailure {
    class: Option<ErrorClass>,
    message: String,
    traceback: Option<String>,
    /// The process must get no further task.
    #[serde(default)]
    pub ends_process: bool,
}

impl From<HandlerFailure> for TaskError {
    fn from(HandlerFailure { class, message, traceback, .. }: HandlerFailure) -> Self {
        let error = Self::new(class.unwrap_or(ErrorClass::TaskError), shortened(&message));
        let Some(traceback) = traceback else { return error };

        let start = traceback.ceil_char_boundary(traceback.len().saturating_sub(TRACEBACK_BYTES_MAX));
        error.with_result(json!({ "traceback": &traceback[start..] }))
    }
}

/// The beginning of a handler's error message.
pub fn shortened(message: &str) -> &str {
    &message[..message.floor_char_boundary(ERROR_BYTES_MAX)]
}

/// The fuzz target for the lines of a process.
pub fn fuzz_message(line: &[u8]) {
    if let Ok(ProcessMessage::Error(failure) | ProcessMessage::Unable(failure)) = serde_json::from_slice(line) {
        drop(TaskError::from(failure));
    }
}
