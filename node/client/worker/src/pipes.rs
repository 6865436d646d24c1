//! The connection of a handler process to its node: JSON lines on two pipes, as `rc-node help worker-protocol` describes.
//!
//! A handler's threads may all use the connection. Their requests take turns, each until its answer has arrived. Progress
//! needs no answer, and does not wait for that.

use crate::{CallError, TaskError};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::sync::{Mutex, MutexGuard, PoisonError};

/// A task, as the node sends it.
#[derive(Deserialize)]
pub(crate) struct TaskMessage {
    pub(crate) id: String,
    pub(crate) attempt: u32,
    pub(crate) epoch: u64,
    pub(crate) payload: Box<RawValue>,
}

/// A line from the node. Both fields are absent in a kind of message that a later node has added.
#[derive(Deserialize)]
struct NodeMessage {
    task: Option<TaskMessage>,
    answer: Option<Answer>,
}

#[derive(Deserialize)]
struct Answer {
    id: u64,
    value: Option<Box<RawValue>>,
    /// The number of raw bytes after the line.
    #[serde(default)]
    bytes: u64,
    error: Option<Refusal>,
}

#[derive(Deserialize)]
struct Refusal {
    code: String,
    message: String,
}

/// A line to the node.
#[derive(Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum WorkerMessage<'a> {
    Result(&'a RawValue),
    Error {
        #[serde(flatten)]
        error: &'a TaskError,
        ends_process: bool,
    },
    Rejected(&'a str),
    Unable {
        message: &'a str,
    },
    Progress {
        percent: u8,
        text: &'a str,
    },
    Submit {
        id: u64,
        tasks: &'a [Box<RawValue>],
    },
    Wait {
        id: u64,
        task: &'a str,
    },
    Cancel {
        id: u64,
        task: &'a str,
    },
    PutBlob {
        id: u64,
        bytes: usize,
    },
    GetBlob {
        id: u64,
        blob: &'a str,
    },
}

/// Counts the tasks of a process, so that a thread which outlives its task cannot speak for the next one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct TaskNumber(u64);

/// Both pipes. A thread that needs both locks takes `incoming` first.
pub(crate) struct NodePipes {
    incoming: Mutex<Incoming>,
    outgoing: Mutex<Outgoing>,
}

struct Incoming {
    pipe: BufReader<File>,
    last_request: u64,
}

struct Outgoing {
    pipe: File,
    current: TaskNumber,
}

impl Incoming {
    /// Returns `None` when the node has closed the pipe.
    fn read(&mut self) -> io::Result<Option<NodeMessage>> {
        let mut line = String::new();
        if self.pipe.read_line(&mut line)? == 0 {
            return Ok(None);
        }
        Ok(Some(serde_json::from_str(&line)?))
    }

    /// Copies the raw bytes after a line. Reads them all even if `target` fails, so that the next line is found.
    fn copy(&mut self, bytes: u64, target: &mut dyn Write) -> io::Result<()> {
        let mut source = (&mut self.pipe).take(bytes);
        let copied = io::copy(&mut source, target);
        io::copy(&mut source, &mut io::sink())?;
        if source.limit() > 0 { Err(io::ErrorKind::UnexpectedEof.into()) } else { copied.map(drop) }
    }
}

impl Outgoing {
    fn write(&mut self, message: &WorkerMessage<'_>) -> io::Result<()> {
        let mut line = serde_json::to_vec(message)?;
        // JSON has line breaks only between its tokens, where a `RawValue` keeps them.
        line.retain(|byte| *byte != b'\n');
        line.push(b'\n');
        self.pipe.write_all(&line)
    }
}

impl NodePipes {
    pub(crate) fn new(from_node: File, to_node: File) -> Self {
        Self {
            incoming: Mutex::new(Incoming { pipe: BufReader::new(from_node), last_request: 0 }),
            outgoing: Mutex::new(Outgoing { pipe: to_node, current: TaskNumber::default() }),
        }
    }

    /// Waits for a task. Returns `None` when the node has no more for this process.
    pub(crate) fn next_task(&self) -> io::Result<Option<(TaskNumber, TaskMessage)>> {
        let mut incoming = locked(&self.incoming);
        while let Some(message) = incoming.read()? {
            if let Some(task) = message.task {
                return Ok(Some((locked(&self.outgoing).current, task)));
            }
        }
        Ok(None)
    }

    /// Ends the current task, after the open request of any other thread has been answered.
    pub(crate) fn end_task(&self, message: &WorkerMessage<'_>) -> io::Result<()> {
        let _no_request_is_open = locked(&self.incoming);
        let mut outgoing = locked(&self.outgoing);
        outgoing.current.0 += 1;
        outgoing.write(message)
    }

    /// Sends a message and the raw bytes that belong to it, unless its task has ended.
    pub(crate) fn send(&self, task: TaskNumber, message: &WorkerMessage<'_>, bytes: &[u8]) -> Result<(), CallError> {
        let mut outgoing = locked(&self.outgoing);
        if outgoing.current != task {
            return Err(CallError::TaskEnded);
        }
        outgoing.write(message)?;
        Ok(outgoing.pipe.write_all(bytes)?)
    }

    /// Sends the request that `request` makes of an id, with the raw bytes `upload`. Returns the answer's value, and
    /// writes its raw bytes to `download`.
    pub(crate) fn ask<'a, T: DeserializeOwned>(
        &self,
        task: TaskNumber,
        request: impl FnOnce(u64) -> WorkerMessage<'a>,
        upload: &[u8],
        download: &mut dyn Write,
    ) -> Result<T, CallError> {
        // Between two tasks, the main thread holds `incoming` for any length of time.
        if locked(&self.outgoing).current != task {
            return Err(CallError::TaskEnded);
        }
        let mut incoming = locked(&self.incoming);
        incoming.last_request += 1;
        let id = incoming.last_request;
        self.send(task, &request(id), upload)?;

        let answer = loop {
            let message = incoming.read()?.ok_or(io::Error::from(io::ErrorKind::UnexpectedEof))?;
            match message.answer {
                Some(answer) if answer.id == id => break answer,
                Some(other) => incoming.copy(other.bytes, &mut io::sink())?,
                None => {}
            }
        };
        incoming.copy(answer.bytes, download)?;

        if let Some(Refusal { code, message }) = answer.error {
            return Err(CallError::Refused { code, message });
        }
        Ok(serde_json::from_str(answer.value.as_deref().map_or("null", RawValue::get)).map_err(io::Error::from)?)
    }
}

/// A panic of a handler ends the process, so a poisoned lock is needed only for the last message.
fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
