//! The running task as its handler sees it: its identity, progress and blobs, and the way to subtasks.

use crate::pipes::{NodePipes, TaskMessage, TaskNumber, WorkerMessage};
use crate::{CallError, SubtaskBuilder};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::io::{self, Write};
use std::sync::Arc;

/// The running task. Clones refer to the same task, and any thread may use them until the handler returns.
#[derive(Clone)]
#[non_exhaustive]
pub struct TaskContext {
    task: Arc<str>,
    attempt: u32,
    epoch: u64,
    pipes: Arc<NodePipes>,
    number: TaskNumber,
}

impl TaskContext {
    pub(crate) fn new(task: &TaskMessage, pipes: Arc<NodePipes>, number: TaskNumber) -> Self {
        Self { task: task.id.as_str().into(), attempt: task.attempt, epoch: task.epoch, pipes, number }
    }

    /// The task's id.
    #[must_use]
    pub fn task(&self) -> &str {
        &self.task
    }

    /// Which attempt this is, from 1.
    #[must_use]
    pub const fn attempt(&self) -> u32 {
        self.attempt
    }

    /// The fencing token: a later attempt of the same task has a higher one.
    #[must_use]
    pub const fn epoch(&self) -> u64 {
        self.epoch
    }

    /// Reports progress, 0 to 100 percent.
    pub fn progress(&self, percent: u8, text: &str) {
        let percent = percent.min(100);
        // A report that cannot be sent is no reason to fail.
        drop(self.pipes.send(self.number, &WorkerMessage::Progress { percent, text }, &[]));
    }

    /// Runs one subtask with the default options, and returns its result.
    ///
    /// # Errors
    /// As [`SubtaskBuilder::call`].
    pub fn call<I, O>(&self, task_type: &str, input: &I) -> Result<O, CallError>
    where
        I: Serialize + ?Sized,
        O: DeserializeOwned,
    {
        self.subtask(task_type).call(input)
    }

    /// Begins to describe subtasks of a type, which any device may run.
    pub fn subtask(&self, task_type: &str) -> SubtaskBuilder {
        SubtaskBuilder::new(self.clone(), task_type)
    }

    /// Stores bytes as a blob, which is kept with this task, and returns its hash.
    ///
    /// # Errors
    /// The node has no room, or the task has stored too many blobs.
    pub fn put_blob(&self, bytes: impl AsRef<[u8]>) -> Result<String, CallError> {
        let bytes = bytes.as_ref();
        self.pipes.ask(self.number, |id| WorkerMessage::PutBlob { id, bytes: bytes.len() }, bytes, &mut io::sink())
    }

    /// Returns the bytes of a blob, from whichever device has it.
    ///
    /// # Errors
    /// No reachable device has the blob.
    pub fn blob(&self, hash: &str) -> Result<Vec<u8>, CallError> {
        let mut bytes = Vec::new();
        self.copy_blob(hash, &mut bytes)?;
        Ok(bytes)
    }

    /// Like [`blob`](Self::blob), for a blob of any size: writes it to `target`.
    ///
    /// # Errors
    /// As [`blob`](Self::blob), or `target` fails.
    pub fn copy_blob(&self, hash: &str, target: &mut impl Write) -> Result<(), CallError> {
        self.pipes.ask(self.number, |id| WorkerMessage::GetBlob { id, blob: hash }, &[], target)
    }

    /// Sends a request that has no raw bytes, and returns the answer's value.
    pub(crate) fn ask<'a, T: DeserializeOwned>(
        &self,
        request: impl FnOnce(u64) -> WorkerMessage<'a>,
    ) -> Result<T, CallError> {
        self.pipes.ask(self.number, request, &[], &mut io::sink())
    }
}

impl std::fmt::Debug for TaskContext {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("TaskContext").field("task", &self.task).finish_non_exhaustive()
    }
}
