//! Requests of the caller to the network task; see the methods of [`crate::Client`].

use bytes::Bytes;
use libp2p::{Multiaddr, PeerId};
use tokio::sync::{OwnedSemaphorePermit, oneshot};

use crate::{exchange, relay::Wanted};

/// A request on its way to the network task.
#[derive(Debug)]
pub(crate) enum Command {
    Gossip(Bytes),
    /// The permit lets the next request follow.
    Open(PeerId, exchange::Answer, OwnedSemaphorePermit),
    Dial(Multiaddr),
    Relay(PeerId, Wanted),
    Reset(PeerId),
    Revoke(PeerId),
    Allow(PeerId),
    /// An invitation was opened.
    Invited,
    Shutdown(oneshot::Sender<()>),
}
