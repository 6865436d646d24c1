//! Sends and receives gossip.

use std::time::Instant;

use libp2p::{
    PeerId,
    core::ConnectedPoint,
    gossipsub::{Event as GossipEvent, PublishError},
    swarm::{ConnectionId, FromSwarm, NetworkBehaviour, behaviour::ConnectionEstablished},
};

use super::EventLoop;
use crate::event::NetworkEvent;
use crate::gossip;
use crate::stats::count;

/// An arriving gossip message is dropped if this many events of any kind wait for room in the inbox. Gossip may get lost.
const UNREAD_MAX: usize = 256;

impl EventLoop {
    pub(super) fn on_gossip(&mut self, event: GossipEvent) {
        match event {
            GossipEvent::Message { propagation_source, message, .. } => {
                count(&self.shared.counters.gossip_in);
                if self.events.len() < UNREAD_MAX {
                    self.report([NetworkEvent::Gossip { via: propagation_source, bytes: message.data }]);
                } else {
                    count(&self.shared.counters.gossip_dropped);
                }
            }
            GossipEvent::Subscribed { peer_id, .. } => self.gossip.subscribed(peer_id),
            GossipEvent::Unsubscribed { peer_id, .. } => self.gossip.unsubscribed(&peer_id),
            GossipEvent::SlowPeer { peer_id, .. } => {
                tracing::debug!(peer = %peer_id, "peer reads gossip too slowly")
            }
            GossipEvent::GossipsubNotSupported { .. } => {}
        }
    }

    /// Sends this node's subscription to the peer again. Gossipsub sends it only on the first connection. A restarted
    /// peer misses it if the connection to its former process is still open, and then never sends gossip to this node.
    /// The subscription can also be lost in transit when a connection closes.
    pub(super) fn subscribe_again(&mut self, peer_id: PeerId, connection_id: ConnectionId, endpoint: &ConnectedPoint) {
        // Gossipsub has no method for this, but it sends its subscriptions to any peer that appears to be new.
        let as_new =
            ConnectionEstablished { peer_id, connection_id, endpoint, failed_addresses: &[], other_established: 0 };
        self.swarm.behaviour_mut().gossip.on_swarm_event(FromSwarm::ConnectionEstablished(as_new));
    }

    /// Disconnects the neighbours that never subscribed, so that they reconnect, and publishes the due messages.
    pub(super) fn publish(&mut self, now: Instant) {
        for peer in self.gossip.take_unsubscribed(now) {
            tracing::info!(%peer, "connecting again, because the peer gets no gossip");
            // An error means that the peer has already disconnected.
            let _ = self.swarm.disconnect_peer_id(peer);
        }

        while let Some(message) = self.gossip.poll(now) {
            let counters = &self.shared.counters;
            match self.swarm.behaviour_mut().gossip.publish(gossip::topic(), message) {
                Ok(_) => count(&counters.gossip_out),
                // The same message has already been published.
                Err(PublishError::Duplicate) => {}
                Err(error) => {
                    count(&counters.gossip_dropped);
                    tracing::debug!(%error, "gossip message not sent");
                }
            }
        }
    }
}
