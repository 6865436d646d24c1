//! Posts to a collector without TLS, in a build that has no `http_request` task type and thus not its client.

use bytes::Bytes;
use http_body_util::{BodyExt, Full, Limited};
use hyper::Request;
use hyper::client::conn::http1;
use hyper::header::{CONTENT_TYPE, HOST};
use hyper_util::rt::TokioIo;
use rc_node_base::boxed::{self, DuplexIo};
use rc_node_base::outgoing::PostResponse;
use rc_node_config::telemetry::CollectorAddress;
use rc_node_streams::network::connect;

/// Stands for the client of `http_request`.
pub(super) struct HttpPoster(pub(super) CollectorAddress);

impl HttpPoster {
    /// Posts JSON and returns the whole answer.
    pub(super) async fn ask(&self, body: Bytes, bytes_max: usize) -> Result<PostResponse, String> {
        let Self(to) = self;
        let text = |error: &dyn std::fmt::Display| error.to_string();
        let stream = connect(&format!("{}:{}", to.host, to.port)).await.map_err(|e| text(&e))?;
        let stream: Box<dyn DuplexIo> = Box::new(stream);
        let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await.map_err(|e| text(&e))?;
        // Errors of the connection reach the request.
        boxed::spawn(async move { drop(connection.await) });
        let request = Request::post(&to.path).header(HOST, format!("{}:{}", to.host, to.port));
        let request = request.header(CONTENT_TYPE, "application/json").body(Full::new(body)).map_err(|e| text(&e))?;
        let (head, body) = sender.send_request(request).await.map_err(|e| text(&e))?.into_parts();
        let body = Limited::new(body, bytes_max).collect().await.map_err(|e| text(&e))?.to_bytes();
        Ok(PostResponse::new(head.status.as_u16(), &head.headers, body))
    }
}
