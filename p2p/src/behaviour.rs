//! The libp2p protocols that run on every connection. The event loop handles what they report.

#![expect(unreachable_code, reason = "the derive macro forwards the events of `connection_limits`, which has none")]

use libp2p::{connection_limits, identify, swarm::NetworkBehaviour};

use crate::discovery::protocols;
use crate::{gossip, link};

#[derive(NetworkBehaviour)]
pub(crate) struct NodeBehaviour {
    /// First, so that a connection over the limit is refused before the other protocols see it.
    pub(crate) limits: connection_limits::Behaviour,
    /// The one long-lived stream of frames to each member.
    pub(crate) links: link::streams::StreamBehaviour,
    /// Short-lived streams, one for each transfer of large data.
    pub(crate) exchanges: link::streams::StreamBehaviour,
    /// Streams for members that reach each other only through a third one.
    pub(crate) relays: link::streams::StreamBehaviour,
    pub(crate) gossip: gossip::GossipBehaviour,
    pub(crate) identify: identify::Behaviour,
    pub(crate) kademlia: protocols::KademliaBehaviour,
    pub(crate) mdns_ipv4: protocols::MdnsBehaviour,
    pub(crate) mdns_ipv6: protocols::MdnsBehaviour,
}
