//! Uploads and downloads of blobs and other long bodies, each on its own connection.

use super::connection::{ApiResponse, ClientError, connect, read};
use bytes::Bytes;
use futures_util::TryStreamExt;
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt, Empty, StreamBody};
use hyper::body::{Frame, Incoming};
use hyper::client::conn::http1;
use hyper::{Method, Request, Response, header};
use hyper_util::rt::TokioIo;
use rc_node_base::boxed;
use rc_node_base::locks::locked;
use rc_node_model::api::BlobView;
use rc_node_model::problem::ApiProblem;
use rc_node_model::routes::{GET_BLOB, PUT_BLOB, TRANSIENT_HEADER};
use std::io::{self, ErrorKind};
use std::path::Path;
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, ReadBuf};
use tokio_util::io::{ReaderStream, StreamReader};

/// Number of bytes read from a file at a time.
const READ_BYTES: usize = 256 * 1024;

static BYTES_MOVED: AtomicU64 = AtomicU64::new(0);

/// The bytes of all uploads and downloads of this process so far, for progress bars.
pub fn bytes_moved() -> u64 {
    BYTES_MOVED.load(Ordering::Relaxed)
}

fn broken(error: impl std::fmt::Display) -> ClientError {
    ClientError::Broken(error.to_string())
}

async fn send(
    socket: &Path,
    request: Request<UnsyncBoxBody<Bytes, io::Error>>,
) -> Result<Response<Incoming>, ClientError> {
    let stream = connect(socket).await?;
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await.map_err(broken)?;
    // Errors of the connection are reported by the request.
    boxed::spawn(async move { drop(connection.await) });

    let response = sender.send_request(request).await.map_err(broken)?;
    let status = response.status();
    if status.is_success() {
        return Ok(response);
    }

    let body = read(response.into_body()).await?;
    Err(match serde_json::from_slice::<ApiProblem>(&body) {
        Ok(problem) => ClientError::Problem(Box::new(problem)),
        Err(_) => ClientError::Nonsense(format!("HTTP status {status}")),
    })
}

fn reader_of(answer: Response<Incoming>) -> impl AsyncRead + Send + Unpin + use<> {
    StreamReader::new(
        answer.into_body().into_data_stream().map_err(|error| io::Error::new(ErrorKind::UnexpectedEof, error)),
    )
}

/// Opens the answer to a `GET` request. Reading fails if it breaks off.
pub async fn get_stream(socket: &Path, uri: &str) -> Result<impl AsyncRead + Unpin + use<>, ClientError> {
    let request = Request::get(uri).header(header::HOST, "localhost");
    let request = request.body(Empty::new().map_err(io::Error::other).boxed_unsync()).map_err(broken)?;
    send(socket, request).await.map(reader_of)
}

/// Opens a `POST` request whose body is written while its answer is read.
#[cfg(unix)]
pub async fn post_duplex(socket: &Path, uri: &str) -> Result<impl boxed::DuplexIo + use<>, ClientError> {
    let (writer, body) = tokio::io::duplex(READ_BYTES);
    let body = StreamBody::new(ReaderStream::new(body).map_ok(Frame::data)).boxed_unsync();
    let request = Request::post(uri).header(header::HOST, "localhost").body(body).map_err(broken)?;
    Ok(tokio::io::join(reader_of(send(socket, request).await?), writer))
}

/// Posts a body that is made while it is sent. If making it fails, the node gets no complete body, and the outer result
/// has that error.
pub async fn post_pieces<E>(
    socket: &Path,
    path: &str,
    media_type: &str,
    key: Option<&str>,
    pieces: impl Iterator<Item = Result<Vec<u8>, E>>,
) -> Result<Result<ApiResponse, ClientError>, E> {
    let (sender, mut made) = tokio::sync::mpsc::channel(1);
    // The body ends only when it is told to, so that an error cannot make it end early.
    let frames = futures_util::stream::poll_fn(move |cx| {
        made.poll_recv(cx).map(|piece: Option<Option<Vec<u8>>>| match piece {
            Some(piece) => piece.map(|piece| Ok(Frame::data(Bytes::from(piece)))),
            None => Some(Err(ErrorKind::Interrupted.into())),
        })
    });

    let mut request = Request::post(path).header(header::HOST, "localhost").header(header::CONTENT_TYPE, media_type);
    if let Some(key) = key {
        request = request.header("idempotency-key", key);
    }

    let answer = async {
        let request = request.body(StreamBody::new(frames).boxed_unsync()).map_err(broken)?;
        let (head, body) = send(socket, request).await?.into_parts();
        Ok(ApiResponse { headers: head.headers, body: read(body).await? })
    };

    let make = async move {
        for piece in pieces.map(|piece| piece.map(Some)).chain([Ok(None)]) {
            if sender.send(piece?).await.is_err() {
                break;
            }
        }
        Ok(())
    };

    let (answer, made) = tokio::join!(answer, make);
    made.map(|()| answer)
}

/// A failed upload or download.
#[derive(Debug, thiserror::Error)]
pub enum TransferError {
    /// The node refused it, or the connection broke.
    #[error(transparent)]
    Node(#[from] ClientError),
    /// The source of an upload cannot be read, or the target of a download cannot be written.
    #[error(transparent)]
    Local(io::Error),
}

impl From<TransferError> for ClientError {
    fn from(error: TransferError) -> Self {
        match error {
            TransferError::Node(error) => error,
            TransferError::Local(error) => broken(error),
        }
    }
}

/// Stores everything that `source` yields. See [`upload`], which tells failures to read the source apart.
///
/// # Errors
/// See [`ClientError`].
pub async fn put_blob(
    socket: &Path,
    source: impl AsyncRead + Send + Sync + 'static,
    bytes: Option<u64>,
) -> Result<BlobView, ClientError> {
    Ok(upload(socket, source, bytes).await?)
}

/// Stores everything that `source` yields; `bytes` is its length, if known.
///
/// # Errors
/// See [`TransferError`].
pub async fn upload(
    socket: &Path,
    source: impl AsyncRead + Send + Sync + 'static,
    bytes: Option<u64>,
) -> Result<BlobView, TransferError> {
    upload_as(socket, source, bytes, false).await
}

/// The same; see [`TRANSIENT_HEADER`].
pub(crate) async fn upload_as(
    socket: &Path,
    source: impl AsyncRead + Send + Sync + 'static,
    bytes: Option<u64>,
    is_transient: bool,
) -> Result<BlobView, TransferError> {
    let unread = Arc::default();
    let source = UploadSource {
        inner: Box::pin(source.take(bytes.unwrap_or(u64::MAX))),
        left: bytes,
        unread: Arc::clone(&unread),
    };

    let frames = ReaderStream::with_capacity(source, READ_BYTES).map_ok(Frame::data);
    let mut request =
        Request::builder().method(Method::POST).uri(PUT_BLOB.call().uri).header(header::HOST, "localhost");
    if is_transient {
        request = request.header(TRANSIENT_HEADER, "true");
    }

    if let Some(bytes) = bytes {
        request = request.header(header::CONTENT_LENGTH, bytes);
    }

    let request = request.body(StreamBody::new(frames).boxed_unsync()).map_err(broken)?;
    let sent = async { read(send(socket, request).await?.into_body()).await };
    let body = sent.await.map_err(|error| match locked(&unread).take() {
        Some(unread) => TransferError::Local(unread),
        None => error.into(),
    })?;
    Ok(serde_json::from_slice(&body).map_err(|error| ClientError::Nonsense(error.to_string()))?)
}

/// The source of an upload. Keeps the error that ends it, of which the connection reports only that there was one.
struct UploadSource {
    inner: Pin<Box<dyn AsyncRead + Send + Sync>>,
    /// The rest of the announced length. Files may change while they are read.
    left: Option<u64>,
    unread: Arc<Mutex<Option<io::Error>>>,
}

impl AsyncRead for UploadSource {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let before = buf.filled().len();
        let mut read = ready!(self.inner.as_mut().poll_read(cx, buf));
        let bytes = (buf.filled().len() - before) as u64;
        if read.is_ok() && bytes == 0 && self.left.is_some_and(|left| left > 0) {
            read = Err(io::Error::new(ErrorKind::UnexpectedEof, "it became shorter while it was read"));
        }
        BYTES_MOVED.fetch_add(bytes, Ordering::Relaxed);
        self.left = self.left.map(|left| left.saturating_sub(bytes));
        Poll::Ready(read.map_err(|error| {
            let kind = error.kind();
            *locked(&self.unread) = Some(error);
            kind.into()
        }))
    }
}

/// Writes a blob to `out`. See [`download`], which tells failures to write apart.
///
/// # Errors
/// See [`ClientError`]; part of the blob may have been written.
pub async fn get_blob(socket: &Path, hash: &str, out: &mut (impl AsyncWrite + Unpin)) -> Result<(), ClientError> {
    Ok(download(socket, hash, out).await?)
}

/// Writes a blob to `out`.
///
/// # Errors
/// See [`TransferError`]; part of the blob may have been written.
pub async fn download(socket: &Path, hash: &str, out: &mut (impl AsyncWrite + Unpin)) -> Result<(), TransferError> {
    let request = Request::builder().uri(GET_BLOB.of(hash).uri).header(header::HOST, "localhost");
    let request = request.body(Empty::new().map_err(io::Error::other).boxed_unsync()).map_err(broken)?;
    let mut body = send(socket, request).await?.into_body();
    while let Some(frame) = body.frame().await {
        if let Some(data) = frame.map_err(broken)?.data_ref() {
            out.write_all(data).await.map_err(TransferError::Local)?;
            BYTES_MOVED.fetch_add(data.len() as u64, Ordering::Relaxed);
        }
    }
    out.flush().await.map_err(TransferError::Local)
}
