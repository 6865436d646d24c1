//! Opens connections for requests: resolves a host name, checks every address and connects to one that passed.
//!
//! The name is resolved only once, so that it cannot point to another address after the check (DNS rebinding).

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::future::BoxFuture;
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, RootCertStore};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use url::{Host, Url};

use super::IsMember;
use super::address::{AllowedTarget, is_public, plain};
use rc_node_base::network::look_up;
use rc_node_model::task_error::{ErrorClass, TaskError};

/// Most addresses of one name that are tried.
const ADDRESSES_MAX: usize = 8;

/// Time for connecting to one address.
const CONNECT_TIME_MAX: Duration = Duration::from_secs(10);

/// Resolves a host name and port to addresses.
pub(super) type HostResolver = fn(String, u16) -> BoxFuture<'static, io::Result<Vec<SocketAddr>>>;

fn system(name: String, port: u16) -> BoxFuture<'static, io::Result<Vec<SocketAddr>>> {
    Box::pin(async move { Ok(look_up(name, port).await?.into_iter().take(ADDRESSES_MAX).collect()) })
}

pub(super) struct HttpDialler {
    allowed: Vec<AllowedTarget>,
    is_member: IsMember,
    pub(super) lookup: HostResolver,
    /// Created when first needed, because loading the certificate authorities takes time.
    tls: OnceLock<Arc<ClientConfig>>,
    roots: Option<RootCertStore>,
}

/// A connection to a server.
#[derive(Debug)]
pub(super) enum HttpConnection {
    Plain(TcpStream),
    Tls(Box<TlsStream<TcpStream>>),
}

impl HttpDialler {
    pub(super) fn new(allowed: Vec<AllowedTarget>, is_member: IsMember) -> Self {
        Self { allowed, is_member, lookup: system, tls: OnceLock::new(), roots: None }
    }

    /// Trusts only these certificate authorities.
    pub(super) fn trust(&mut self, roots: RootCertStore) {
        self.roots = Some(roots);
        self.tls = OnceLock::new();
    }

    /// Connects to the host of a URL.
    pub(super) async fn dial(&self, url: &Url) -> Result<HttpConnection, TaskError> {
        let port = url.port_or_known_default().unwrap_or(80);
        let host = url.host().ok_or_else(|| TaskError::invalid("`url` has no host"))?;
        let stream = self.connect(&host, port).await?;
        if url.scheme() == "http" {
            return Ok(HttpConnection::Plain(stream));
        }
        let name = match &host {
            Host::Domain(name) => ServerName::try_from((*name).to_owned())
                .map_err(|_| TaskError::invalid(format!("{name} is not a valid host name for TLS")))?,
            Host::Ipv4(address) => ServerName::IpAddress(IpAddr::V4(*address).into()),
            Host::Ipv6(address) => ServerName::IpAddress(IpAddr::V6(*address).into()),
        };
        let tls = TlsConnector::from(Arc::clone(self.tls()?)).connect(name, stream).await;
        let failed =
            |e: io::Error| TaskError::new(ErrorClass::NetworkError, format!("cannot connect to {host} with TLS: {e}"));
        Ok(HttpConnection::Tls(Box::new(tls.map_err(failed)?)))
    }

    async fn connect(&self, host: &Host<&str>, port: u16) -> Result<TcpStream, TaskError> {
        let network = |text: String| TaskError::new(ErrorClass::NetworkError, text);
        let found: Vec<SocketAddr> = match host {
            Host::Domain(name) => {
                let found = (self.lookup)((*name).to_owned(), port).await;
                found.map_err(|e| network(format!("cannot resolve {name}: {e}")))?
            }
            Host::Ipv4(address) => vec![(*address, port).into()],
            Host::Ipv6(address) => vec![(*address, port).into()],
        };
        let mut refused = None;
        let mut failed = None;
        for address in found {
            if let Err(why) = self.check(address) {
                refused = Some(TaskError::new(ErrorClass::PermissionDenied, format!("cannot reach {host}: {why}")));
                continue;
            }
            match tokio::time::timeout(CONNECT_TIME_MAX, TcpStream::connect(address)).await {
                Ok(Ok(stream)) => return self.refuse_own_address(stream, host),
                Ok(Err(e)) => failed = Some(network(format!("cannot connect to {host}: {e}"))),
                Err(_) => failed = Some(network(format!("{host} did not answer within {CONNECT_TIME_MAX:?}"))),
            }
        }
        Err(failed.or(refused).unwrap_or_else(|| network(format!("{host} has no IP address"))))
    }

    fn is_allowed(&self, address: SocketAddr) -> bool {
        self.allowed.iter().any(|allowed| allowed.covers(address.ip(), address.port()))
    }

    fn check(&self, address: SocketAddr) -> Result<(), String> {
        let hint = "and the device's owner does not allow it (--http-allow)";
        if self.is_allowed(address) {
            Ok(())
        } else if !is_public(address.ip()) {
            Err(format!("{} is not public, {hint}", address.ip()))
        } else if (self.is_member)(plain(address.ip())) {
            Err(format!("{} is a device of this cluster, {hint}", address.ip()))
        } else {
            Ok(())
        }
    }

    /// Refuses connections to this device, which may have public addresses too: both ends then have the same address.
    fn refuse_own_address(&self, stream: TcpStream, host: &Host<&str>) -> Result<TcpStream, TaskError> {
        let (Ok(peer), Ok(local)) = (stream.peer_addr(), stream.local_addr()) else {
            return Err(TaskError::new(ErrorClass::NetworkError, format!("lost the connection to {host}")));
        };
        if plain(peer.ip()) == plain(local.ip()) && !self.is_allowed(peer) {
            return Err(TaskError::new(
                ErrorClass::PermissionDenied,
                format!(
                    "cannot reach {host}: it is the device that runs the task, and its owner does not allow it (--http-allow)"
                ),
            ));
        }
        // Without this, small writes may wait for an acknowledgement. A failure only costs speed.
        let _ = stream.set_nodelay(true);
        Ok(stream)
    }

    fn tls(&self) -> Result<&Arc<ClientConfig>, TaskError> {
        if let Some(config) = self.tls.get() {
            return Ok(config);
        }
        let roots = self.roots.clone().unwrap_or_else(|| {
            let mut roots = RootCertStore::empty();
            roots.extend(webpki_roots::TLS_SERVER_ROOTS.iter().cloned());
            roots
        });
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let builder = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .map_err(|e| TaskError::new(ErrorClass::UnsupportedOperation, format!("TLS is not available: {e}")))?;
        let config = builder.with_root_certificates(roots).with_no_client_auth();
        Ok(self.tls.get_or_init(|| Arc::new(config)))
    }
}

macro_rules! forward {
    ($self:ident, $stream:ident => $call:expr) => {
        match $self.get_mut() {
            HttpConnection::Plain($stream) => {
                let $stream = Pin::new($stream);
                $call
            }
            HttpConnection::Tls($stream) => {
                let $stream = Pin::new($stream);
                $call
            }
        }
    };
}

impl AsyncRead for HttpConnection {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        forward!(self, stream => stream.poll_read(cx, buf))
    }
}

impl AsyncWrite for HttpConnection {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        forward!(self, stream => stream.poll_write(cx, buf))
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        forward!(self, stream => stream.poll_flush(cx))
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        forward!(self, stream => stream.poll_shutdown(cx))
    }
}
