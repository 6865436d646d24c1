//! Passes `/tasks` on to the `SimpleTaskBridge` of a Python program. That program expects to have the node's HTTP port,
//! and only it knows the task types that it has registered.

use super::body;
use axum::body::Body;
use axum::extract::Request;
use axum::http::{HeaderValue, header};
use axum::response::Response;
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use rc_node_model::problem::{ApiProblem, ErrorCode};
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU16, Ordering};
use tokio::net::TcpStream;

/// The bridge takes no more.
const BODY_BYTES_MAX: u64 = 64 << 20;

/// The node's HTTP port, and that of the bridge; 0 while there is none.
#[derive(Default)]
pub(super) struct TaskBridge {
    own_port: AtomicU16,
    bridge_port: AtomicU16,
}

/// Requests are passed on until this is dropped.
pub(super) struct BridgeLease(Arc<TaskBridge>);

impl Drop for BridgeLease {
    fn drop(&mut self) {
        self.0.bridge_port.store(0, Ordering::Relaxed);
    }
}

impl TaskBridge {
    pub(super) fn listens_on(&self, port: u16) {
        self.own_port.store(port, Ordering::Relaxed);
    }

    /// Begins to pass requests for `port` on to the port `to` of this device.
    pub(super) fn attach(self: &Arc<Self>, port: u16, to: u16) -> Result<BridgeLease, ApiProblem> {
        let why = if port == 0 || to == 0 {
            format!("`{}` must be 1 to 65535", if to == 0 { "to" } else { "port" })
        } else if port != self.own_port.load(Ordering::Relaxed) {
            format!("this node does not listen for plain HTTP on port {port}")
        } else if to == port {
            "the node cannot pass requests on to itself".to_owned()
        } else if self.bridge_port.compare_exchange(0, to, Ordering::Relaxed, Ordering::Relaxed).is_err() {
            format!("another program has a bridge on port {port}")
        } else {
            return Ok(BridgeLease(Arc::clone(self)));
        };
        Err(ApiProblem::new(ErrorCode::InvalidRequest, why))
    }

    /// The port of the bridge, if there is one.
    pub(super) fn port(&self) -> Option<u16> {
        Some(self.bridge_port.load(Ordering::Relaxed)).filter(|port| *port != 0)
    }
}

/// Returns the bridge's answer to a request. A browser's cookie stays here.
pub(super) async fn forward(request: Request, port: u16) -> Result<Response, ApiProblem> {
    let (mut head, content) = request.into_parts();
    let content = body::read(&head.headers, content, BODY_BYTES_MAX).await?;
    let origin = head.headers.remove(header::ORIGIN);
    head.headers.clear();
    head.headers.extend(origin.map(|origin| (header::ORIGIN, origin)));
    head.headers.insert(header::HOST, HeaderValue::from_static("localhost"));
    let silent = |error: &dyn std::fmt::Display| {
        ApiProblem::new(ErrorCode::Busy, format!("the program that has started the bridge does not answer: {error}"))
    };
    let stream = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).await.map_err(|error| silent(&error))?;
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await.map_err(|error| silent(&error))?;
    // The request reports errors of the connection.
    tokio::spawn(async move { drop(connection.await) });
    let answer = sender.send_request(Request::from_parts(head, Body::from(content))).await;
    Ok(answer.map_err(|error| silent(&error))?.map(Body::new))
}
