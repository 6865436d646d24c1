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
    /// Opens a stream. Dropping the permit lets the next request into the queue.
    Open(PeerId, exchange::StreamReplySender, OwnedSemaphorePermit),
    Dial(Multiaddr),
    /// Uses this member as a relay to those of its linked peers that the predicate selects.
    Relay(PeerId, PeerPredicate),
    /// Asks for the listening addresses of the peers with a direct link.
    ListenAddresses(oneshot::Sender<Vec<std::net::SocketAddr>>),
    /// Asks for the known addresses of the members.
    MemberAddresses(oneshot::Sender<Vec<(PeerId, Vec<Multiaddr>)>>),
    Reset(PeerId),
    Revoke(PeerId),
    Allow(PeerId),
    /// An invitation was opened. Multicast DNS has to run now, so that the invited device finds this node.
    Invited,
    Shutdown(oneshot::Sender<()>),
}
