//! Opens connections for requests: resolves a host name, checks every address and connects to one that passed.
//!
//! The name is resolved only once, so that it cannot point to another address after the check (DNS rebinding). Only the
//! owner's proxy resolves it again.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::stream::{FuturesUnordered, StreamExt};
use hyper_util::client::proxy::matcher::{Intercept, Matcher};
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, RootCertStore};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use url::{Host, Url};

use super::IsMember;
use super::address::{AllowedTarget, is_public, plain};
use rc_node_base::boxed::DuplexIo;
use rc_node_model::task::error::{ErrorClass, TaskError};
use rc_node_streams::network::look_up;

/// Most addresses of one name that are tried.
const ADDRESSES_MAX: usize = 8;

/// Time for connecting to one address.
const CONNECT_TIME_MAX: Duration = Duration::from_secs(10);
/// The head start of each address before the next one is tried beside it (RFC 8305).
const NEXT_ADDRESS_DELAY: Duration = Duration::from_millis(250);
/// Longest answer of a proxy to `CONNECT`, bytes.
const TUNNEL_HEAD_BYTES_MAX: usize = 16 * 1024;

/// Resolves a host name and port to addresses.
pub(super) type HostResolver = fn(String, u16) -> BoxFuture<'static, io::Result<Vec<SocketAddr>>>;

fn system(name: String, port: u16) -> BoxFuture<'static, io::Result<Vec<SocketAddr>>> {
    Box::pin(async move { Ok(alternating(look_up(name, port).await?)) })
}

/// The first addresses, with IPv6 and IPv4 in turn: one of the two may lead nowhere.
fn alternating(addresses: Vec<SocketAddr>) -> Vec<SocketAddr> {
    let is_six_first = addresses.first().is_some_and(SocketAddr::is_ipv6);
    let (first, second): (Vec<_>, Vec<_>) = addresses.into_iter().partition(|it| it.is_ipv6() == is_six_first);
    (0..ADDRESSES_MAX).flat_map(|at| [first.get(at), second.get(at)]).flatten().copied().take(ADDRESSES_MAX).collect()
}

fn network(text: String) -> TaskError {
    TaskError::new(ErrorClass::NetworkError, text)
}

#[derive(Clone)]
pub(super) struct HttpDialler {
    allowed: Vec<AllowedTarget>,
    is_member: IsMember,
    pub(super) lookup: HostResolver,
    /// Created when first needed, because loading the certificate authorities takes time. Clones share it.
    tls: Arc<OnceLock<Arc<ClientConfig>>>,
    roots: Option<RootCertStore>,
    proxies: Option<Arc<Matcher>>,
}

impl HttpDialler {
    pub(super) fn new(allowed: Vec<AllowedTarget>, is_member: IsMember) -> Self {
        Self { allowed, is_member, lookup: system, tls: Arc::default(), roots: None, proxies: None }
    }

    /// Obeys `https_proxy`, `no_proxy` and their like.
    pub(super) fn with_proxies(self) -> Self {
        Self { proxies: Some(Arc::new(Matcher::from_env())), ..self }
    }

    /// The proxy for a URL. One for SOCKS does not count.
    pub(super) fn proxy_for(&self, url: &Url) -> Option<Intercept> {
        let proxy = self.proxies.as_ref()?.intercept(&url.origin().ascii_serialization().parse().ok()?);
        proxy.filter(|proxy| matches!(proxy.uri().scheme_str(), Some("http" | "https")))
    }

    /// Trusts only these certificate authorities.
    pub(super) fn trust(&mut self, roots: RootCertStore) {
        self.roots = Some(roots);
        self.tls = Arc::default();
    }

    /// Connects to the host of a URL, or for `http` to its proxy.
    pub(super) async fn dial(&self, url: &Url) -> Result<Box<dyn DuplexIo>, TaskError> {
        let (host, port) = place_of(url)?;
        let found = self.resolve(&host, port).await;
        let Some(proxy) = self.proxy_for(url) else {
            let stream = connect(&host, self.permitted(&host, found?)?).await?;
            return self.secured(url, Box::new(self.refuse_own_address(stream, &host)?)).await;
        };

        // The proxy may take any of the addresses. Behind one, a device often cannot resolve public names.
        found.into_iter().flatten().try_for_each(|address| self.permitted(&host, vec![address]).map(drop))?;
        let through = async {
            let own = Url::parse(&proxy.uri().to_string()).map_err(|error| network(error.to_string()))?;
            let (own_host, own_port) = place_of(&own)?;
            let stream = connect(&own_host, self.resolve(&own_host, own_port).await?).await?;
            let mut stream = self.secured(&own, Box::new(stream)).await?;
            if url.scheme() == "https" {
                tunnel(&mut stream, &format!("{host}:{port}"), &proxy).await.map_err(|why| network(why.to_string()))?;
            }
            Ok(stream)
        };
        let failed = |error: TaskError| network(format!("cannot use the device's proxy: {}", error.message));
        self.secured(url, through.await.map_err(failed)?).await
    }

    /// Adds TLS if the URL asks for it.
    async fn secured(&self, url: &Url, stream: Box<dyn DuplexIo>) -> Result<Box<dyn DuplexIo>, TaskError> {
        if url.scheme() == "http" {
            return Ok(stream);
        }
        let (host, _) = place_of(url)?;
        let name = match &host {
            Host::Domain(name) => ServerName::try_from((*name).to_owned())
                .map_err(|_| TaskError::invalid(format!("{name} is not a valid host name for TLS")))?,
            Host::Ipv4(address) => ServerName::IpAddress(IpAddr::V4(*address).into()),
            Host::Ipv6(address) => ServerName::IpAddress(IpAddr::V6(*address).into()),
        };
        let tls = TlsConnector::from(Arc::clone(self.tls()?)).connect(name, stream).await;
        Ok(Box::new(tls.map_err(|e| network(format!("cannot connect to {host} with TLS: {e}")))?))
    }

    async fn resolve(&self, host: &Host<&str>, port: u16) -> Result<Vec<SocketAddr>, TaskError> {
        match host {
            Host::Domain(name) => (self.lookup)((*name).to_owned(), port)
                .await
                .map_err(|e| network(format!("cannot resolve {name}: {e}"))),
            Host::Ipv4(address) => Ok(vec![(*address, port).into()]),
            Host::Ipv6(address) => Ok(vec![(*address, port).into()]),
        }
    }

    /// The addresses that may be reached. Fails if all are refused.
    fn permitted(&self, host: &Host<&str>, mut found: Vec<SocketAddr>) -> Result<Vec<SocketAddr>, TaskError> {
        let mut refusal = None;
        found.retain(|address| self.check(*address).map_err(|why| refusal = Some(why)).is_ok());
        match refusal {
            Some(why) if found.is_empty() => {
                Err(TaskError::new(ErrorClass::PermissionDenied, format!("cannot reach {host}: {why}")))
            }
            _ => Ok(found),
        }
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
            roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
            roots
        });
        #[expect(deprecated, reason = "ring lacks post-quantum key exchange, but libp2p builds it anyway")]
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let builder = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .map_err(|e| TaskError::new(ErrorClass::UnsupportedOperation, format!("TLS is not available: {e}")))?;
        let config = builder.with_root_certificates(roots).with_no_client_auth();
        Ok(self.tls.get_or_init(|| Arc::new(config)))
    }
}

fn place_of(url: &Url) -> Result<(Host<&str>, u16), TaskError> {
    url.host().zip(url.port_or_known_default()).ok_or_else(|| TaskError::invalid("`url` has no host"))
}

/// Takes the address that answers first.
async fn connect(host: &Host<&str>, mut addresses: Vec<SocketAddr>) -> Result<TcpStream, TaskError> {
    let mut tries = FuturesUnordered::new();
    let mut failure = format!("{host} has no IP address");
    addresses.reverse();
    loop {
        tries
            .extend(addresses.pop().map(|address| tokio::time::timeout(CONNECT_TIME_MAX, TcpStream::connect(address))));
        match tokio::time::timeout(NEXT_ADDRESS_DELAY, tries.next()).await {
            Ok(Some(Ok(Ok(stream)))) => return Ok(stream),
            Ok(Some(Ok(Err(error)))) => failure = format!("cannot connect to {host}: {error}"),
            Ok(Some(Err(_))) => failure = format!("{host} did not answer within {CONNECT_TIME_MAX:?}"),
            Ok(None) => return Err(network(failure)),
            Err(_) => {}
        }
    }
}

/// Has a proxy connect the stream to `target`.
async fn tunnel(stream: &mut Box<dyn DuplexIo>, target: &str, proxy: &Intercept) -> io::Result<()> {
    let login = proxy.basic_auth().and_then(|value| Some(format!("Proxy-Authorization: {}\r\n", value.to_str().ok()?)));
    let request = format!("CONNECT {target} HTTP/1.1\r\nHost: {target}\r\n{}\r\n", login.unwrap_or_default());
    stream.write_all(request.as_bytes()).await?;
    stream.flush().await?;

    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") && head.len() < TUNNEL_HEAD_BYTES_MAX {
        head.push(stream.read_u8().await?);
    }
    match String::from_utf8_lossy(&head).split_whitespace().nth(1).unwrap_or_default() {
        status if status.starts_with('2') => Ok(()),
        status => Err(io::Error::other(format!("it answered {status:.3}"))),
    }
}

#[cfg(test)]
mod tests;
