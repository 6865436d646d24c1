//! Runs one task in a process that speaks version 2 of the worker protocol: sends the task, answers the requests of the
//! process, and returns the message that ends the task. Does not start, stop or measure the process.

use std::io;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt, stream};
use rc_node_handler::{OutputStream, TaskContext};
use rc_node_model::task::error::TaskError;
use rc_scheduler::BlobHash;
use serde_json::json;
use serde_json::value::RawValue;
use tokio::fs::File;
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::process::{ChildStdin, ChildStdout};
use tokio::sync::Mutex;

use super::subtasks::{AttemptSubtasks, RequestError};
use crate::handlers::worker_protocol::{HandlerFailure, ProcessMessage, RESULT_BYTES_MAX, shortened};

/// Longest line of a process: a result, with room for its envelope.
const LINE_BYTES_MAX: u64 = RESULT_BYTES_MAX as u64 + 64;
/// While so many requests are open, no further line is read.
const OPEN_REQUESTS_MAX: usize = 10_000;
/// Size of the parts in which messages and blobs are copied.
const CHUNK_BYTES: usize = 64 * 1024;

/// The end of a task's messages.
pub(super) enum DialogueEnd {
    /// The handler has returned this JSON.
    Result(Box<RawValue>),
    /// The handler has failed.
    Error(HandlerFailure),
    /// The payload does not fit the handler's input.
    Rejected(TaskError),
    /// The process cannot run any task.
    Unable(TaskError),
    /// The process has broken the protocol, and must end.
    Broken(TaskError),
    /// The process has closed its output, so its exit ends the task.
    Closed,
}

impl DialogueEnd {
    /// Whether the process can run another task.
    pub(super) const fn keeps_process(&self) -> bool {
        match self {
            Self::Result(_) | Self::Rejected(_) => true,
            Self::Error(failure) => !failure.ends_process,
            Self::Unable(_) | Self::Broken(_) | Self::Closed => false,
        }
    }
}

/// The work that follows from a line.
enum DialogueStep {
    SendTask(Vec<u8>),
    Submit { id: u64, tasks: Box<RawValue> },
    Wait { id: u64, task: String, seconds: Option<f64> },
    Cancel { id: u64, task: String },
    SendBlob { id: u64, blob: String },
    Answer { id: u64, value: Result<Bytes, RequestError> },
}

/// The messages of one task.
pub(super) struct TaskDialogue<'a> {
    ctx: &'a TaskContext,
    subtasks: &'a AttemptSubtasks<'a>,
    stdin: Mutex<&'a mut ChildStdin>,
    written_bytes: AtomicU64,
    /// A part of a message is in a pipe, and would spoil the next task.
    has_partial_message: AtomicBool,
}

impl<'a> TaskDialogue<'a> {
    pub(super) fn new(ctx: &'a TaskContext, subtasks: &'a AttemptSubtasks<'a>, stdin: &'a mut ChildStdin) -> Self {
        Self {
            ctx,
            subtasks,
            stdin: Mutex::new(stdin),
            written_bytes: AtomicU64::new(0),
            has_partial_message: AtomicBool::new(false),
        }
    }

    pub(super) fn written_bytes(&self) -> u64 {
        self.written_bytes.load(Ordering::Relaxed)
    }

    /// Whether the pipes are ready for another task.
    pub(super) fn is_clean(&self) -> bool {
        !self.has_partial_message.load(Ordering::Relaxed)
    }

    /// Runs the task. Requests that are open at its end get no answer.
    pub(super) async fn run(&self, payload: Vec<u8>, stdout: &mut ChildStdout) -> DialogueEnd {
        let mut reader = BufReader::with_capacity(CHUNK_BYTES, stdout);
        let requests = stream::unfold(&mut reader, |reader| async move { Some((self.read(reader).await, reader)) });
        let steps = stream::iter([Ok(DialogueStep::SendTask(payload))]).chain(requests);

        let carry_out = |step| async move { self.carry_out(step).await.map_err(DialogueEnd::Broken) };
        let end = steps.try_for_each_concurrent(OPEN_REQUESTS_MAX, carry_out).await.err();

        if !reader.buffer().is_empty() {
            self.has_partial_message.store(true, Ordering::Relaxed);
        }
        end.unwrap_or(DialogueEnd::Closed)
    }

    /// Reads up to the next request, or to the end of the task.
    async fn read(&self, reader: &mut BufReader<&mut ChildStdout>) -> Result<DialogueStep, DialogueEnd> {
        loop {
            let line = read_line(reader).await?;
            if !line.starts_with(b"{") {
                // A program may print before it has redirected its output.
                if line != b"\n" {
                    self.ctx.output(OutputStream::Stderr, &line);
                }
                continue;
            }

            return match serde_json::from_slice(&line).map_err(|error| no_message(&error))? {
                ProcessMessage::Result(json) => Err(DialogueEnd::Result(json)),
                ProcessMessage::Error(failure) => Err(DialogueEnd::Error(failure)),
                ProcessMessage::Rejected(why) => Err(DialogueEnd::Rejected(TaskError::invalid(shortened(&why)))),
                ProcessMessage::Unable(failure) => Err(DialogueEnd::Unable(failure.into())),
                ProcessMessage::Progress { percent, text } => {
                    self.ctx.progress(percent.clamp(0.0, 100.0) as u8, &text);
                    continue;
                }
                ProcessMessage::Submit { id, tasks } => Ok(DialogueStep::Submit { id, tasks }),
                ProcessMessage::Wait { id, task, seconds } => Ok(DialogueStep::Wait { id, task, seconds }),
                ProcessMessage::Cancel { id, task } => Ok(DialogueStep::Cancel { id, task }),
                ProcessMessage::GetBlob { id, blob } => Ok(DialogueStep::SendBlob { id, blob }),
                ProcessMessage::PutBlob { id, bytes } => {
                    let mut content = (&mut *reader).take(bytes);
                    let stored = self.ctx.put_blob(&mut content).await;
                    // The next line follows the content, also if that could not be stored.
                    tokio::io::copy(&mut content, &mut tokio::io::sink()).await.map_err(|_| DialogueEnd::Closed)?;

                    let value = stored.map(|blob| format!("\"{}\"", blob.hash).into()).map_err(RequestError::from);
                    Ok(DialogueStep::Answer { id, value })
                }
            };
        }
    }

    async fn carry_out(&self, step: DialogueStep) -> Result<(), TaskError> {
        let (id, value) = match step {
            DialogueStep::SendTask(payload) => return self.send_task(&payload).await,
            DialogueStep::Submit { id, tasks } => (id, self.subtasks.submit(tasks.get()).await),
            DialogueStep::Wait { id, task, seconds } => (id, self.subtasks.wait(&task, seconds).await),
            DialogueStep::Cancel { id, task } => (id, self.subtasks.cancel(&task).await),
            DialogueStep::Answer { id, value } => (id, value),
            DialogueStep::SendBlob { id, blob } => match self.open_blob(&blob).await {
                Ok((file, bytes)) => {
                    let line = format!("{}\n", json!({ "answer": { "id": id, "bytes": bytes } }));
                    return self.send(line.as_bytes().chain(file.take(bytes))).await;
                }
                Err(error) => (id, Err(error)),
            },
        };

        match value {
            Ok(json) => {
                let head = format!(r#"{{"answer":{{"id":{id},"value":"#);
                self.send(&enclosed(&head, &json)[..]).await
            }
            Err(error) => {
                let line = format!("{}\n", json!({ "answer": { "id": id, "error": error } }));
                self.send(line.as_bytes()).await
            }
        }
    }

    async fn send_task(&self, payload: &[u8]) -> Result<(), TaskError> {
        let head = format!(
            r#"{{"task":{{"id":{},"attempt":{},"epoch":{},"traceparent":{},"payload":"#,
            json!(self.ctx.task()),
            self.ctx.attempt(),
            self.ctx.epoch(),
            json!(self.ctx.traceparent()),
        );
        self.send(&enclosed(&head, payload)[..]).await
    }

    /// The file of a blob, with its length.
    async fn open_blob(&self, blob: &str) -> Result<(File, u64), RequestError> {
        let hash: BlobHash =
            blob.parse().map_err(|_| RequestError::invalid("this is not the hash of a blob".into()))?;
        let file = File::open(self.ctx.blob(hash).await?).await.map_err(unreadable)?;
        let bytes = file.metadata().await.map_err(unreadable)?.len();
        Ok((file, bytes))
    }

    /// Writes one message. A closed pipe is no error, because the exit of the process then ends the task.
    async fn send(&self, mut message: impl AsyncRead + Unpin) -> Result<(), TaskError> {
        let mut stdin = self.stdin.lock().await;
        self.has_partial_message.store(true, Ordering::Relaxed);

        let mut chunk = Vec::with_capacity(CHUNK_BYTES);
        while message.read_buf(&mut chunk).await.map_err(unreadable)? > 0 {
            let mut rest = &chunk[..];
            while !rest.is_empty() {
                let Ok(count @ 1..) = stdin.write(rest).await else { return Ok(()) };
                self.written_bytes.fetch_add(count as u64, Ordering::Relaxed);
                rest = &rest[count..];
            }
            chunk.clear();
        }

        self.has_partial_message.store(false, Ordering::Relaxed);
        Ok(())
    }
}

async fn read_line(reader: &mut BufReader<&mut ChildStdout>) -> Result<Vec<u8>, DialogueEnd> {
    let mut line = Vec::new();
    reader.take(LINE_BYTES_MAX).read_until(b'\n', &mut line).await.map_err(|_| DialogueEnd::Closed)?;

    if line.ends_with(b"\n") {
        Ok(line)
    } else if (line.len() as u64) < LINE_BYTES_MAX {
        Err(DialogueEnd::Closed)
    } else {
        let message = format!("the handler returned a result longer than {RESULT_BYTES_MAX} bytes");
        Err(DialogueEnd::Broken(TaskError::task(message)))
    }
}

fn no_message(error: &serde_json::Error) -> DialogueEnd {
    let message = format!("the handler's process wrote a line that is no message of the worker protocol: {error}");
    DialogueEnd::Broken(TaskError::task(shortened(&message)))
}

/// A line whose last value is `json`, unparsed, so that long numbers keep their digits. `head` opens two objects.
fn enclosed(head: &str, json: &[u8]) -> Vec<u8> {
    let mut line = head.as_bytes().to_vec();
    // JSON has line breaks only between its tokens.
    line.extend(json.iter().filter(|byte| **byte != b'\n'));
    line.extend(b"}}\n");
    line
}

fn unreadable(error: io::Error) -> TaskError {
    TaskError::task(format!("cannot read a blob for the handler: {error}"))
}
