//! Standard input and output as a transport that answers every request exactly once, unless the client cancels it.
//! rmcp's own transport skips lines that are not JSON, refuses batches, and drops slow answers when the input ends.
//!
//! Threads do the reading and writing: a blocked read or write in tokio's pool would keep the process from ending.

use crate::lines::{InputLine, read_line};
use crate::message::{Incoming, LINE_BYTES_MAX, error_answer, parse_line};
use rc_node_base::locks::{locked, unpoisoned};
use rmcp::RoleServer;
use rmcp::model::{ClientJsonRpcMessage, ErrorData, RequestId, ServerJsonRpcMessage};
use rmcp::transport::Transport;
use serde_json::{Value, json};
use std::collections::hash_map::Entry;
use std::collections::{HashMap, VecDeque};
use std::future::ready;
use std::io::{self, Write};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::mpsc::{self, OwnedPermit};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

/// Lines whose answers are not written yet. With more, the input waits.
const OPEN_LINES_MAX: usize = 1_024;
/// The time that calls have for their answers after the session has ended.
const LAST_ANSWERS_WITHIN: Duration = Duration::from_secs(15);

/// Collects the answers to one line, and sends them when the last of its requests drops it.
struct LineReply {
    is_batch: bool,
    answers: Mutex<Vec<Value>>,
    room: Option<OwnedPermit<Value>>,
}

impl LineReply {
    fn add(&self, answer: Value) {
        locked(&self.answers).push(answer);
    }
}

impl Drop for LineReply {
    fn drop(&mut self) {
        let mut answers = std::mem::take(unpoisoned(self.answers.get_mut()));
        let line = if self.is_batch && !answers.is_empty() { Some(answers.into()) } else { answers.pop() };
        if let (Some(line), Some(room)) = (line, self.room.take()) {
            room.send(line);
        }
    }
}

/// The server's side of standard input and output.
pub struct StdioTransport {
    input: mpsc::Receiver<InputLine>,
    output: mpsc::Sender<Value>,
    /// Messages that were read and that the server has not taken yet.
    queue: VecDeque<ClientJsonRpcMessage>,
    unanswered: HashMap<RequestId, Arc<LineReply>>,
    /// Whether the client has sent `initialize`, or a request with the metadata that replaces it.
    has_begun: bool,
    ended: CancellationToken,
    last_answers_until: Option<Instant>,
}

/// Tells when standard output is of no more use.
pub struct OutputWatch {
    /// Cancelled when the thread that writes has ended.
    done: CancellationToken,
    failed: CancellationToken,
}

impl StdioTransport {
    /// Starts reading and writing. The end of the input cancels `ended`; cancelling it ends the input.
    ///
    /// # Errors
    /// A thread cannot be started.
    pub fn open(ended: CancellationToken) -> io::Result<(Self, OutputWatch)> {
        let (lines, input) = mpsc::channel(1);
        let (output, mut answers) = mpsc::channel::<Value>(OPEN_LINES_MAX);
        let watch = OutputWatch { done: CancellationToken::new(), failed: CancellationToken::new() };
        let done = watch.done.clone();
        let failed = watch.failed.clone();
        std::thread::Builder::new().name("mcp-input".to_owned()).spawn(move || {
            let mut stdin = io::stdin().lock();
            while let Ok(Some(line)) = read_line(&mut stdin, LINE_BYTES_MAX)
                && lines.blocking_send(line).is_ok()
            {}
        })?;

        std::thread::Builder::new().name("mcp-output".to_owned()).spawn(move || {
            while let Some(answer) = answers.blocking_recv() {
                if io::stdout().write_all(format!("{answer}\n").as_bytes()).is_err() {
                    failed.cancel();
                }
            }
            done.cancel();
        })?;

        let queue = VecDeque::new();
        let unanswered = HashMap::new();
        Ok((Self { input, output, queue, unanswered, has_begun: false, ended, last_answers_until: None }, watch))
    }

    /// Refuses a request that comes before the handshake. rmcp would ask for metadata that most clients do not know.
    fn in_order(&mut self, message: Incoming) -> Incoming {
        if !self.has_begun
            && let Incoming::Request(id, request) = &message
        {
            let request = json!(request);
            self.has_begun = request["method"] == "initialize" || request["params"].get("_meta").is_some();
            if !self.has_begun && request["method"] != "ping" {
                let error = ErrorData::invalid_request("send `initialize` first", None);
                return Incoming::Refused(error_answer(&json!(id), &error));
            }
        }
        message
    }

    fn accept(&mut self, line: InputLine, room: OwnedPermit<Value>) {
        let (is_batch, messages) = parse_line(line);
        let reply = Arc::new(LineReply { is_batch, answers: Mutex::default(), room: Some(room) });
        for message in messages {
            match self.in_order(message) {
                Incoming::Refused(answer) => reply.add(answer),
                Incoming::Notification(cancelled, message) => {
                    drop(cancelled.and_then(|id| self.unanswered.remove(&id)));
                    self.queue.push_back(*message);
                }
                Incoming::Request(id, message) => match self.unanswered.entry(id) {
                    Entry::Occupied(open) => {
                        let error =
                            ErrorData::invalid_request("a request with this id has not been answered yet", None);
                        reply.add(error_answer(&json!(open.key()), &error));
                    }
                    Entry::Vacant(free) => {
                        free.insert(Arc::clone(&reply));
                        self.queue.push_back(*message);
                    }
                },
            }
        }
    }
}

impl Drop for StdioTransport {
    fn drop(&mut self) {
        let error = ErrorData::internal_error("the server ended before this request was done", None);
        for (id, reply) in self.unanswered.drain() {
            reply.add(error_answer(&json!(id), &error));
        }
    }
}

impl Transport<RoleServer> for StdioTransport {
    type Error = io::Error;

    /// Sends an answer. This server has neither requests nor notifications.
    fn send(&mut self, message: ServerJsonRpcMessage) -> impl Future<Output = io::Result<()>> + Send + 'static {
        let answer = json!(message);
        let id = serde_json::from_value::<RequestId>(answer["id"].clone());
        if let Some(reply) = id.ok().and_then(|id| self.unanswered.remove(&id)) {
            reply.add(answer);
        }
        ready(Ok(()))
    }

    // rmcp drops this future whenever it sends, so all state is in `self`.
    async fn receive(&mut self) -> Option<ClientJsonRpcMessage> {
        while self.queue.is_empty() && !self.ended.is_cancelled() {
            let output = self.output.clone();
            let input = &mut self.input;
            let next = async { Some((output.reserve_owned().await.ok()?, input.recv().await?)) };
            match self.ended.run_until_cancelled(next).await.flatten() {
                Some((room, line)) => self.accept(line, room),
                None => self.ended.cancel(),
            }
        }
        if self.queue.is_empty() && !self.unanswered.is_empty() {
            let until = *self.last_answers_until.get_or_insert_with(|| Instant::now() + LAST_ANSWERS_WITHIN);
            tokio::time::sleep_until(until).await;
        }
        self.queue.pop_front()
    }

    fn close(&mut self) -> impl Future<Output = io::Result<()>> + Send {
        ready(Ok(()))
    }
}

impl OutputWatch {
    /// Returns when the client has closed its end, also while there is nothing to write.
    pub async fn closed(&self) {
        #[cfg(unix)]
        let hung_up = async {
            use std::os::fd::AsFd;
            use tokio::{io::Interest, net::unix::pipe::Sender};
            // It is only watched, so it may stay blocking and be a socket. A file is refused, and has no reader to lose.
            if let Ok(stdout) = io::stdout().as_fd().try_clone_to_owned().and_then(Sender::from_owned_fd_unchecked) {
                while let Ok(state) = stdout.ready(Interest::WRITABLE).await {
                    if state.is_write_closed() {
                        return;
                    }
                    // Waits for the next change.
                    drop(stdout.try_io(|| Err::<(), _>(io::ErrorKind::WouldBlock.into())));
                }
            }

            std::future::pending::<()>().await;
        };

        #[cfg(not(unix))]
        let hung_up = std::future::pending::<()>();
        self.failed.run_until_cancelled(hung_up).await;
    }

    /// Returns when the transport is dropped and all its answers are written.
    pub async fn flushed(&self) {
        self.done.cancelled().await;
    }
}
