//! The TCP port. A client that does not speak HTTP gets an explanation, where hyper would just close the connection.

use super::certificate::TlsCertificate;
use super::connection::{ACCEPT_PAUSE, ListenerContext};
use crate::middleware::ApiFrontend;
use rc_node_base::boxed::{self, DuplexIo};
use rc_node_engine::handle::NodeApi;
use rc_node_model::problem::{ApiProblem, ErrorCode};
use std::io;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinHandle;

/// Maximum number of connections.
const CONNECTIONS_MAX: usize = 256;
/// Time limit for the first byte of a connection.
const FIRST_BYTE_TIME_MAX: Duration = Duration::from_secs(30);
/// Longest method name that is recognised, in bytes.
const METHOD_BYTES_MAX: usize = 8;
/// The first byte of a TLS connection.
const TLS_HANDSHAKE: u8 = 0x16;

/// A running server; it stops when dropped.
#[derive(Debug)]
pub struct HttpServer {
    address: SocketAddr,
    task: JoinHandle<()>,
}

impl HttpServer {
    /// The address it listens on, with the actual port.
    #[must_use]
    pub const fn address(&self) -> SocketAddr {
        self.address
    }
}

impl Drop for HttpServer {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Starts the server on `address`.
///
/// # Errors
/// The address is in use or does not belong to this machine.
pub async fn serve_http<N: NodeApi>(
    address: SocketAddr,
    api: ApiFrontend<N>,
    stopped: watch::Receiver<bool>,
) -> io::Result<HttpServer> {
    serve_https(address, api, stopped, None).await
}

/// Like [`serve_http`]. With a certificate, clients on other devices must use HTTPS; those on this device may.
///
/// # Errors
/// As [`serve_http`].
pub async fn serve_https<N: NodeApi>(
    address: SocketAddr,
    api: ApiFrontend<N>,
    stopped: watch::Receiver<bool>,
    certificate: Option<TlsCertificate>,
) -> io::Result<HttpServer> {
    let listener = bind(address).await?;
    let address = listener.local_addr()?;
    let connections = ListenerContext::new(api, stopped, CONNECTIONS_MAX);
    let task = boxed::spawn(async move {
        loop {
            match listener.accept().await {
                Ok((stream, peer)) => {
                    let Some(slot) = connections.enter().await else { return };
                    let is_near = peer.ip().to_canonical().is_loopback();
                    let connections = connections.reached_from(is_near);
                    let certificate = certificate.clone();
                    boxed::spawn(async move {
                        let opened = tokio::select! {
                            opened = open(stream, is_near, certificate.as_ref()) => opened,
                            () = slot.evicted() => None,
                        };
                        if let Some(stream) = opened {
                            connections.serve(stream, slot).await;
                        }
                    });
                }
                Err(error) => {
                    tracing::warn!(%error, "the HTTP port cannot accept a connection");
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                }
            }
        }
    });
    Ok(HttpServer { address, task })
}

/// Listens. `[::]` stands for all addresses of both families, also on a system that has no IPv6.
async fn bind(address: SocketAddr) -> io::Result<TcpListener> {
    if !(address.is_ipv6() && address.ip().is_unspecified()) {
        return TcpListener::bind(address).await;
    }
    let both = tokio::net::TcpSocket::new_v6().and_then(|socket| {
        socket2::SockRef::from(&socket).set_only_v6(false)?;
        socket.set_reuseaddr(cfg!(unix))?;
        socket.bind(address)?;
        socket.listen(1024)
    });
    match both {
        Err(error) if error.kind() != io::ErrorKind::AddrInUse => {
            TcpListener::bind(SocketAddr::from(([0; 4], address.port()))).await
        }
        both => both,
    }
}

/// Returns the stream if it starts like HTTP or HTTPS; otherwise answers with an error and closes it.
async fn open(mut stream: TcpStream, is_near: bool, certificate: Option<&TlsCertificate>) -> Option<Box<dyn DuplexIo>> {
    // Sends small answers at once; if it fails, they are only slower.
    let _ = stream.set_nodelay(true);
    let mut head = [0u8; METHOD_BYTES_MAX];
    let peek = tokio::time::timeout(FIRST_BYTE_TIME_MAX, stream.peek(&mut head));
    let len = peek.await.ok()?.ok()?;
    let is_http = len == 0 || begins_like_http(&head[..len]);

    let why = match certificate {
        Some(certificate) if head[0] == TLS_HANDSHAKE => {
            let encrypted = tokio::time::timeout(FIRST_BYTE_TIME_MAX, certificate.accept(stream)).await.ok()?;
            return encrypted.map(|stream| Box::new(stream) as _);
        }
        Some(_) if is_http && !is_near && len > 0 => "this port expects HTTPS from other devices",
        _ if is_http => return Some(Box::new(stream)),
        _ => "this port expects HTTP/1.1",
    };

    let problem = ApiProblem::new(ErrorCode::InvalidRequest, why);
    let body = serde_json::to_string(&problem).unwrap_or_default();
    let answer = format!(
        "HTTP/1.1 400 Bad Request\r\ncontent-type: application/problem+json\r\ncontent-length: {}\r\nconnection: close\r\n\r\n{body}",
        body.len()
    );

    // The client may not read the answer.
    if stream.write_all(answer.as_bytes()).await.is_ok() {
        drain(&mut stream).await;
    }
    None
}

/// Reads some of the remaining input, so that closing does not reset the connection before the client reads the answer.
async fn drain(stream: &mut TcpStream) {
    let swallow = async {
        let _ = stream.shutdown().await;
        let mut sink = [0u8; 4_096];
        for _ in 0..256 {
            match tokio::io::AsyncReadExt::read(stream, &mut sink).await {
                Ok(0) | Err(_) => return,
                Ok(_) => {}
            }
        }
    };
    let _ = tokio::time::timeout(Duration::from_secs(1), swallow).await;
}

fn begins_like_http(head: &[u8]) -> bool {
    let method = head.split(|byte| *byte == b' ').next().unwrap_or_default();
    !method.is_empty() && method.iter().all(|byte| byte.is_ascii_uppercase() || *byte == b'-')
}

#[cfg(test)]
mod tests {
    use super::begins_like_http;

    #[test]
    fn tls_ssh_and_noise_are_not_http() {
        for head in [&b"GET / HT"[..], b"OPTIONS ", b"G", b"M-SEARCH"] {
            assert!(begins_like_http(head));
        }
        for head in [&b"\x16\x03\x01\x02"[..], b"SSH-2.0-", b"\r\n\r\n", b" GET", b"get / ", b"{}"] {
            assert!(!begins_like_http(head));
        }
    }
}
