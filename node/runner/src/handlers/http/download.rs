//! Downloads a URL of a command's `data` with the guards of `http_request`, but of any length and for any time.

use std::io;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::stream;
use http_body_util::BodyExt;
use hyper::StatusCode;
use hyper::body::Body;
use ring::digest::{Context, SHA256};
use tokio_util::io::StreamReader;

use super::HttpRequest;
use super::exchange::{StreamingResponse, get};
use crate::download::{DownloadBody, UrlOpener};
use rc_node_base::units::{show_duration, show_size};
use rc_node_model::task_error::{ErrorClass, TaskError};
use rc_node_model::task_types::http::DataUrl;

/// Longest wait for the response, and for each further part of its body.
const SILENCE_MAX: Duration = Duration::from_secs(60);

/// A body that is being read.
struct ArrivingBody {
    answer: StreamingResponse,
    bytes_done: u64,
    /// The hash that the content must have, and that of the content so far.
    pin: Option<(String, Context)>,
}

fn silent() -> TaskError {
    TaskError::new(ErrorClass::NetworkError, format!("the server sent nothing for {}", show_duration(SILENCE_MAX)))
}

#[async_trait]
impl UrlOpener for HttpRequest {
    async fn open(&self, url: &str) -> Result<DownloadBody, TaskError> {
        let DataUrl { url, sha256, .. } = DataUrl::read(url)?;
        let answer = tokio::time::timeout(SILENCE_MAX, get(&self.dialler, url)).await.map_err(|_| silent())??;
        let status = answer.response.status();
        if status != StatusCode::OK {
            let may_pass = status.is_server_error()
                || matches!(status, StatusCode::REQUEST_TIMEOUT | StatusCode::TOO_MANY_REQUESTS);
            let class = if may_pass { ErrorClass::NetworkError } else { ErrorClass::TaskError };
            return Err(TaskError::new(class, format!("the server answered {status}")));
        }
        let bytes = answer.response.body().size_hint().exact();
        let body = ArrivingBody { answer, bytes_done: 0, pin: sha256.map(|hash| (hash, Context::new(&SHA256))) };
        let parts = stream::try_unfold(body, |mut body| async move {
            let part = body.next().await.map_err(io::Error::other)?;
            io::Result::Ok(part.map(|part| (part, body)))
        });
        Ok(DownloadBody { bytes, content: Box::pin(StreamReader::new(parts)) })
    }
}

impl ArrivingBody {
    /// The next part; `None` at the end of a body that is as it must be.
    async fn next(&mut self) -> Result<Option<Bytes>, TaskError> {
        let frame = tokio::time::timeout(SILENCE_MAX, self.answer.response.body_mut().frame());
        let Some(frame) = frame.await.map_err(|_| silent())? else { return self.check_pin().map(|()| None) };
        let frame = frame.map_err(|error| {
            let message = format!("the connection broke after {}: {error}", show_size(self.bytes_done));
            TaskError::new(ErrorClass::NetworkError, message)
        })?;
        // Trailers are no content.
        let part = frame.into_data().unwrap_or_default();
        self.bytes_done += part.len() as u64;
        if let Some((_, hasher)) = &mut self.pin {
            hasher.update(&part);
        }
        Ok(Some(part))
    }

    fn check_pin(&mut self) -> Result<(), TaskError> {
        let Some((pinned, hasher)) = self.pin.take() else { return Ok(()) };
        let found = data_encoding::HEXLOWER.encode(hasher.finish().as_ref());
        if found == pinned {
            return Ok(());
        }
        Err(TaskError::task(format!("its content has the SHA-256 {found}, not the one after #sha256=")))
    }
}
