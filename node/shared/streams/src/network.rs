//! The other devices, for everything that exchanges streams with them: who is connected, and how to reach them. Only
//! proven members can open streams. Does not know what a stream carries.

use async_trait::async_trait;
use rc_p2p::{NetworkClient, PeerId, Stream};
use rc_scheduler::DeviceId;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_util::compat::FuturesAsyncReadCompatExt;
use tokio_util::io::InspectReader;

/// A stream to or from another device.
pub trait PeerStream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> PeerStream for T {}

/// Access to the other devices.
#[async_trait]
pub trait PeerNetwork: Send + Sync {
    /// The devices that are connected now.
    fn linked(&self) -> Vec<DeviceId>;
    /// Opens a stream to a connected device.
    async fn open(&self, device: DeviceId) -> io::Result<Box<dyn PeerStream>>;
}

#[async_trait]
impl PeerNetwork for NetworkClient {
    fn linked(&self) -> Vec<DeviceId> {
        Self::linked(self).iter().map(device_id).collect()
    }

    async fn open(&self, device: DeviceId) -> io::Result<Box<dyn PeerStream>> {
        let (peer, stream) = open(self, device).await?;
        Ok(Box::new(holding(stream.compat(), self.hold(&peer))))
    }
}

/// The network for transfers that resume by themselves. Their streams end when a link moves to a better path, so that
/// they go on there.
#[doc(hidden)]
pub struct ResumingNetwork(pub NetworkClient);

#[async_trait]
impl PeerNetwork for ResumingNetwork {
    fn linked(&self) -> Vec<DeviceId> {
        PeerNetwork::linked(&self.0)
    }

    async fn open(&self, device: DeviceId) -> io::Result<Box<dyn PeerStream>> {
        Ok(Box::new(open(&self.0, device).await?.1.compat()))
    }
}

fn linked_peer(client: &NetworkClient, device: DeviceId) -> Option<PeerId> {
    client.linked().into_iter().find(|peer| device_id(peer) == device)
}

async fn open(client: &NetworkClient, device: DeviceId) -> io::Result<(PeerId, Stream)> {
    let peer =
        linked_peer(client, device).ok_or_else(|| io::Error::new(io::ErrorKind::NotConnected, "not connected"))?;
    Ok((peer, client.open(peer).await.map_err(io::Error::other)?))
}

/// A stream that owns the result of [`NetworkClient::hold`].
pub fn holding(stream: impl PeerStream, hold: Option<Arc<()>>) -> impl PeerStream {
    InspectReader::new(stream, move |_: &[u8]| {
        let _owned = &hold;
    })
}

/// The addresses of a host. Unlike tokio's lookup, it also works in a static program on Android.
///
/// # Errors
/// The name has no address, or no name server answers.
pub async fn look_up(host: String, port: u16) -> io::Result<Vec<SocketAddr>> {
    tokio::task::spawn_blocking(move || rc_p2p::look_up_host(&host, port)).await?
}

/// Connects to `HOST:PORT` by way of [`look_up`].
///
/// # Errors
/// The host has no address, or none of them accepts the connection.
pub async fn connect(address: &str) -> io::Result<TcpStream> {
    let parts = address.rsplit_once(':').and_then(|(host, port)| Some((host, port.parse().ok()?)));
    let (host, port) = parts.ok_or(io::ErrorKind::InvalidInput)?;
    let found = look_up(host.trim_matches(['[', ']']).to_owned(), port).await?;
    TcpStream::connect(&found[..]).await
}

/// The id of a device in tasks and in the interface: the first 16 bytes of the hash of its peer id.
#[must_use]
pub fn device_id(peer: &PeerId) -> DeviceId {
    let hash = blake3::hash(&peer.to_bytes());
    let mut id = [0; 16];
    id.copy_from_slice(&hash.as_bytes()[..16]);
    DeviceId(id)
}
