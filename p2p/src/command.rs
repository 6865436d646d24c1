//! Requests of the caller to the network task; see the methods of [`crate::NetworkClient`].

use bytes::Bytes;
use libp2p::{Multiaddr, PeerId};
use tokio::sync::{OwnedSemaphorePermit, oneshot};

use crate::exchange;
use crate::relay::PeerPredicate;

/// A request on its way to the network task.
#[derive(Debug)]
pub(crate) enum NetworkCommand {
    Gossip(Bytes),
    /// The permit lets the next request follow.
    Open(PeerId, exchange::StreamReplySender, OwnedSemaphorePermit),
    Dial(Multiaddr),
    Relay(PeerId, PeerPredicate),
    /// Asks for the ports of the peers with a direct link.
    Ports(oneshot::Sender<Vec<std::net::SocketAddr>>),
    Reset(PeerId),
    Revoke(PeerId),
    Allow(PeerId),
    /// An invitation was opened.
    Invited,
    Shutdown(oneshot::Sender<()>),
}
