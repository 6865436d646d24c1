//! The other devices, for everything that exchanges streams with them: who is connected, and how to reach them. Only
//! proven members can open streams. Does not know what a stream carries.

use async_trait::async_trait;
use rc_p2p::{NetworkClient, PeerId};
use rc_scheduler::DeviceId;
use std::io;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_util::compat::FuturesAsyncReadCompatExt;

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
        let peer = Self::linked(self).into_iter().find(|peer| device_id(peer) == device);
        let peer = peer.ok_or_else(|| io::Error::new(io::ErrorKind::NotConnected, "not connected"))?;
        let stream = Self::open(self, peer).await.map_err(io::Error::other)?;
        Ok(Box::new(stream.compat()))
    }
}

/// The id of a device in tasks and in the interface: the first 16 bytes of the hash of its peer id.
#[must_use]
pub fn device_id(peer: &PeerId) -> DeviceId {
    let hash = blake3::hash(&peer.to_bytes());
    let mut id = [0; 16];
    id.copy_from_slice(&hash.as_bytes()[..16]);
    DeviceId(id)
}
