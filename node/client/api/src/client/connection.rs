//! A connection to the node, opened when needed and kept open.

use super::restart::{NodeReturns, note_answer, note_connection};
use bytes::Bytes;
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Incoming;
use hyper::client::conn::http1::{self, SendRequest};
use hyper::{HeaderMap, Method, Request, Response, header};
use hyper_util::rt::TokioIo;
use rc_node_base::boxed::{self, DuplexIo};
use rc_node_base::clock;
use rc_node_base::system::local;
use rc_node_model::endpoint::ApiCall;
use rc_node_model::headers::TIME_HEADER;
use rc_node_model::problem::ApiProblem;
use rc_node_model::task::trace::TraceContext;
use rc_node_streams::tunnel::TunnelClient;
use rc_scheduler::BatchId;
use serde::de::DeserializeOwned;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::time::{Duration, Instant};

/// Longest answer that is read as a whole, in bytes.
const ANSWER_BYTES_MAX: usize = 256 * 1024 * 1024;
/// Longest line of a stream, in bytes.
const LINE_BYTES_MAX: usize = 64 * 1024 * 1024;

/// How often a request is sent again on a new connection, unless it may have an effect each time.
const AGAIN_MAX: u32 = 10;
/// Pause before connecting again.
const PAUSE: Duration = Duration::from_millis(50);
/// Time limit for connecting to a node that has more clients than it can accept at once.
const CONNECT_TIME_MAX: Duration = Duration::from_secs(30);

/// A failed request.
#[derive(Debug, thiserror::Error)]
pub enum ClientError {
    /// No node listens on the socket.
    #[error("nothing answers at {path}: {source}")]
    NoDaemon {
        /// The socket.
        path: PathBuf,
        /// The reason.
        source: std::io::Error,
    },
    /// The connection broke; the request may have been carried out.
    #[error("the connection to the node was lost: {0}")]
    Broken(String),
    /// The node refused the request.
    #[error("{}: {}", .0.title, .0.detail)]
    Problem(Box<ApiProblem>),
    /// The answer has an unknown format.
    #[error("the node's answer has an unknown format: {0}")]
    Nonsense(String),
}

/// A complete answer.
#[derive(Debug)]
pub struct ApiResponse {
    /// The answer's headers.
    pub headers: HeaderMap,
    /// The answer's body.
    pub body: Bytes,
}

/// A client for one node.
#[derive(Debug)]
pub struct ApiClient {
    socket: PathBuf,
    sender: Option<SendRequest<Full<Bytes>>>,
    trace: Option<TraceContext>,
    follows: bool,
    early_batch: Option<BatchId>,
    takes_inline: bool,
    pub(super) returns: NodeReturns,
}

impl ApiClient {
    /// Creates a client for the node that listens on `socket`; connects with the first request.
    #[must_use]
    pub fn new(socket: &Path) -> Self {
        Self {
            socket: socket.to_owned(),
            sender: None,
            trace: None,
            follows: false,
            early_batch: None,
            takes_inline: false,
            returns: NodeReturns::default(),
        }
    }

    /// Sets the trace that all further requests belong to.
    pub fn set_trace(&mut self, trace: Option<TraceContext>) {
        self.trace = trace;
    }

    /// Announces with all further requests that this client follows the output of the tasks that it submits.
    pub const fn set_follows(&mut self, follows: bool) {
        self.follows = follows;
    }

    /// Lets the next batch start before it is answered, and names the id that it gets unless it has a key.
    pub const fn set_early_batch(&mut self, batch: Option<BatchId>) {
        self.early_batch = batch;
    }

    /// Asks with all further requests, also of [another](Self::another) client, for small files inside results.
    pub const fn set_takes_inline(&mut self, takes_inline: bool) {
        self.takes_inline = takes_inline;
    }

    /// The socket of the node.
    #[must_use]
    pub fn socket(&self) -> &Path {
        &self.socket
    }

    /// Creates a second client for the same node.
    #[must_use]
    pub fn another(&self) -> Self {
        Self { takes_inline: self.takes_inline, ..Self::new(&self.socket) }
    }

    /// Connects, unless there is a connection.
    ///
    /// # Errors
    /// [`ClientError::NoDaemon`], or [`ClientError::Broken`].
    pub async fn connect(&mut self) -> Result<(), ClientError> {
        self.ready().await.map(|_| ())
    }

    async fn ready(&mut self) -> Result<&mut SendRequest<Full<Bytes>>, ClientError> {
        let open = match &mut self.sender {
            Some(sender) => !sender.is_closed() && sender.ready().await.is_ok(),
            None => false,
        };
        if !open {
            let stream = connect(&self.socket).await?;
            let (sender, connection) =
                http1::handshake(TokioIo::new(stream)).await.map_err(|error| ClientError::Broken(error.to_string()))?;
            // Errors of the connection are reported by the requests.
            boxed::spawn(async move { drop(connection.await) });
            self.sender = Some(sender);
        }
        self.sender.as_mut().ok_or_else(|| ClientError::Broken("no connection".to_owned()))
    }

    /// Sends a request, and returns the answer unless it is a refusal.
    async fn send(
        &mut self,
        method: Method,
        path: &str,
        body: Option<Vec<u8>>,
        key: Option<&str>,
    ) -> Result<Response<Incoming>, ClientError> {
        let request = self.build(method, path, body.unwrap_or_default(), key)?;
        let response = self.exchange(request).await?;

        if let Some(wall_ms) = response.headers().get(TIME_HEADER).and_then(|ms| ms.to_str().ok()?.parse().ok()) {
            clock::correct(wall_ms);
        }
        let status = response.status();
        if status.is_success() {
            note_answer();
            return Ok(response);
        }

        let body = read(response.into_body()).await?;
        Err(match serde_json::from_slice(&body) {
            Ok(problem) => ClientError::Problem(Box::new(problem)),
            Err(_) => ClientError::Nonsense(format!("HTTP status {status}")),
        })
    }

    fn build(
        &self,
        method: Method,
        path: &str,
        body: Vec<u8>,
        key: Option<&str>,
    ) -> Result<Request<Full<Bytes>>, ClientError> {
        let mut request = Request::builder().method(method).uri(path);
        if let Some(key) = key {
            request = request.header("idempotency-key", key);
        }
        if let Some(trace) = self.trace {
            request = request.header("traceparent", trace.to_string());
        }
        if self.follows {
            request = request.header("prefer", "follow");
        }
        if let Some(batch) = self.early_batch {
            request = request.header("prefer", "early-start").header("rc-batch-id", batch.to_string());
        }
        if self.takes_inline {
            request = request.header("prefer", "inline");
        }

        request
            .header(header::HOST, "localhost")
            .header(header::CONTENT_TYPE, "application/json")
            .body(Full::from(body))
            .map_err(|error| ClientError::Broken(error.to_string()))
    }

    /// Sends the request, again if the node closes the connection instead of answering.
    async fn exchange(&mut self, request: Request<Full<Bytes>>) -> Result<Response<Incoming>, ClientError> {
        // A node with many clients closes idle connections to make room for new ones, which may cross with a request.
        // It has not read that request; a node that crashed does not answer at once.
        let again_max = if request.method() == Method::POST { 1 } else { AGAIN_MAX };
        let mut again = 0;
        let mut broken = None;

        loop {
            let sender = match (self.ready().await, broken.take()) {
                (Ok(sender), _) => sender,
                // The node is gone since the request was sent.
                (Err(_), Some(error)) => return Err(ClientError::Broken(error)),
                (Err(error), None) => return Err(error),
            };

            match sender.send_request(request.clone()).await {
                Ok(response) => return Ok(response),
                Err(error) if again < again_max && (error.is_canceled() || is_closed(&error)) => {
                    self.sender = None;
                    if again > 0 {
                        tokio::time::sleep(PAUSE).await;
                    }
                    again += 1;
                    broken = Some(error.to_string());
                }
                Err(error) => return Err(ClientError::Broken(error.to_string())),
            }
        }
    }

    /// Sends a request and reads the whole answer.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn request(
        &mut self,
        method: Method,
        path: &str,
        body: Option<Vec<u8>>,
    ) -> Result<ApiResponse, ClientError> {
        self.request_once(method, path, body, None).await
    }

    /// Like [`Self::request`], with an idempotency key: repeating the request with the same key has no further effect.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn request_once(
        &mut self,
        method: Method,
        path: &str,
        body: Option<Vec<u8>>,
        key: Option<&str>,
    ) -> Result<ApiResponse, ClientError> {
        let response = self.send(method, path, body, key).await?;
        let headers = response.headers().clone();
        let body = read(response.into_body()).await?;
        Ok(ApiResponse { headers, body })
    }

    /// Calls a route and parses its answer.
    pub async fn call<A: DeserializeOwned, Q>(&mut self, call: ApiCall<A, Q>) -> Result<A, ClientError> {
        self.request(call.method, &call.uri, call.body).await?.json()
    }

    /// Sends a `GET` request and parses the answer.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn get<T: DeserializeOwned>(&mut self, path: &str) -> Result<T, ClientError> {
        self.request(Method::GET, path, None).await?.json()
    }

    /// Sends a `POST` request whose answer is JSON lines. `line` gets each line, and ends the stream by returning
    /// `false`.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn post_lines(
        &mut self,
        path: &str,
        body: Vec<u8>,
        line: impl FnMut(&[u8]) -> bool,
    ) -> Result<(), ClientError> {
        self.lines(Method::POST, path, Some(body), line).await
    }

    /// Like [`Self::post_lines`], with a `GET` request.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn get_lines(&mut self, path: &str, line: impl FnMut(&[u8]) -> bool) -> Result<(), ClientError> {
        self.lines(Method::GET, path, None, line).await
    }

    async fn lines(
        &mut self,
        method: Method,
        path: &str,
        body: Option<Vec<u8>>,
        mut line: impl FnMut(&[u8]) -> bool,
    ) -> Result<(), ClientError> {
        let response = self.send(method, path, body, None).await?;
        let mut body = response.into_body();
        let mut rest = Vec::new();

        while let Some(frame) = body.frame().await {
            let frame = frame.map_err(|error| ClientError::Broken(error.to_string()))?;
            let Some(data) = frame.data_ref() else {
                continue;
            };
            rest.extend_from_slice(data);

            let mut start = 0;
            while let Some(len) = rest[start..].iter().position(|byte| *byte == b'\n') {
                if !line(&rest[start..start + len]) {
                    return Ok(());
                }
                start += len + 1;
            }
            rest.drain(..start);

            if rest.len() > LINE_BYTES_MAX {
                return Err(ClientError::Nonsense("a line is too long".to_owned()));
            }
        }
        Ok(())
    }
}

static TUNNEL: OnceLock<TunnelClient> = OnceLock::new();

/// Makes all clients of this process use a tunnel in place of a socket.
pub fn use_tunnel(tunnel: TunnelClient) {
    TUNNEL.get_or_init(|| tunnel);
}

/// Connects to the node; waits while too many other clients do the same.
pub(super) async fn connect(socket: &Path) -> Result<Box<dyn DuplexIo>, ClientError> {
    if let Some(tunnel) = TUNNEL.get() {
        note_connection();
        return tunnel.connect().await.map_err(|error| ClientError::Broken(error.to_string()));
    }

    let begun = Instant::now();
    loop {
        match local::connect(socket).await {
            Ok(stream) => {
                note_connection();
                return Ok(Box::new(stream));
            }
            Err(error) if error.kind() == io::ErrorKind::WouldBlock && begun.elapsed() < CONNECT_TIME_MAX => {
                tokio::time::sleep(PAUSE).await;
            }
            Err(source) => return Err(ClientError::NoDaemon { path: socket.to_owned(), source }),
        }
    }
}

/// Whether the other side closed the connection instead of answering.
fn is_closed(error: &hyper::Error) -> bool {
    let cause = std::error::Error::source(error).and_then(|source| source.downcast_ref::<io::Error>());
    let reset = |cause: &io::Error| matches!(cause.kind(), io::ErrorKind::BrokenPipe | io::ErrorKind::ConnectionReset);
    error.is_incomplete_message() || error.is_closed() || cause.is_some_and(reset)
}

/// Reads a whole answer.
pub(super) async fn read(body: Incoming) -> Result<Bytes, ClientError> {
    let whole = Limited::new(body, ANSWER_BYTES_MAX).collect().await;
    let whole = whole.map_err(|error| ClientError::Broken(error.to_string()))?;
    Ok(whole.to_bytes())
}

impl ApiResponse {
    /// Parses the body.
    ///
    /// # Errors
    /// [`ClientError::Nonsense`].
    pub fn json<T: DeserializeOwned>(&self) -> Result<T, ClientError> {
        serde_json::from_slice(&self.body).map_err(|error| ClientError::Nonsense(error.to_string()))
    }
}
