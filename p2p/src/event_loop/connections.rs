//! Handles the swarm's events about connections and listeners.

use std::time::{Duration, Instant};

use libp2p::{
    PeerId,
    core::ConnectedPoint,
    swarm::{ConnectionId, ListenError, SwarmEvent},
};

use super::{DialPurpose, EventLoop};
use crate::behaviour::NodeBehaviourEvent;
use crate::event::NetworkEvent;
use crate::link::table::Direction;
use crate::locks::unpoisoned;
use crate::stats::{SlowHandshake, count};
use crate::{
    reachability::{SLOW_HANDSHAKE, bootstrap::without_peer, outcome},
    relay,
};

impl EventLoop {
    pub(super) fn on_swarm(&mut self, event: SwarmEvent<NodeBehaviourEvent>, now: Instant) {
        match event {
            SwarmEvent::Behaviour(event) => self.on_behaviour(event, now),
            SwarmEvent::ConnectionEstablished {
                peer_id: peer,
                connection_id,
                endpoint,
                num_established,
                established_in,
                ..
            } => {
                self.on_established(peer, connection_id, &endpoint, num_established.get(), established_in, now);
            }
            SwarmEvent::ConnectionClosed { peer_id: peer, connection_id, endpoint, num_established, cause } => {
                tracing::debug!(%peer, ?cause, "connection closed");
                self.on_closed(peer, connection_id, &endpoint, num_established, now);
            }
            SwarmEvent::OutgoingConnectionError { connection_id, peer_id, error } => {
                self.on_dial_failed(connection_id, peer_id, &error, now);
            }
            SwarmEvent::IncomingConnectionError { send_back_addr, error, .. } => {
                self.on_incoming_failed(&send_back_addr, &error, now);
            }
            SwarmEvent::NewListenAddr { address, .. } => {
                self.report([NetworkEvent::Listening(address)]);
                self.multicast.review(now);
                // An interface came up, so peers that were unreachable may be reachable now.
                self.reachability.retry_all(now);
            }
            SwarmEvent::ExpiredListenAddr { address, .. } => {
                self.multicast.review(now);
                self.report([NetworkEvent::NotListening {
                    address,
                    reason: "the network interface went away".to_owned(),
                }]);
            }
            SwarmEvent::ListenerClosed { listener_id, addresses, reason } => {
                let reason = reason.err().map_or_else(|| "closed".to_owned(), |error| error.to_string());
                for address in addresses {
                    self.report([NetworkEvent::NotListening { address, reason: reason.clone() }]);
                }
                self.listeners.closed(listener_id, now);
                self.multicast.review(now);
            }
            SwarmEvent::ListenerError { error, .. } => {
                tracing::debug!(%error, "could not accept a connection")
            }
            _ => {}
        }
    }

    /// Handles a new connection. `open_connections` counts all connections to the peer, including the new one.
    fn on_established(
        &mut self,
        peer: PeerId,
        connection: ConnectionId,
        endpoint: &ConnectedPoint,
        open_connections: u32,
        handshake_time: Duration,
        now: Instant,
    ) {
        // `path_opened` reads the purpose of the dial, so it runs before the purpose is removed.
        let address = self.path_opened(peer, connection, endpoint, now);
        let purpose = self.dials.remove(&connection);
        if let Some(DialPurpose::Address(_)) = purpose {
            self.bootstrap.leads_to(endpoint.get_remote_address(), peer);
        }

        if self.membership.is_refused(&peer) {
            // The peer was revoked during the handshake.
            self.swarm.close_connection(connection);
            return;
        }

        if open_connections > 1 {
            self.subscribe_again(peer, connection, endpoint);
        }

        // Forgets older attempts to reach this peer, so that their failures do not count against later ones.
        self.dials.retain(|_, dial| !matches!(dial, DialPurpose::Peer(other) if *other == peer));
        let via = relay::via(&address);
        if via.is_some() {
            self.reachability.relayed(peer, via, now);
        } else {
            let dialled = endpoint.is_dialer().then(|| without_peer(&address));
            self.reachability.connected(peer, dialled, now);
        }
        if endpoint.is_listener() {
            self.reachability.accepted(handshake_time, now);
        }
        if handshake_time > SLOW_HANDSHAKE {
            let slow = SlowHandshake { took: handshake_time, devices: self.reachability.candidates() };
            *unpoisoned(self.shared.slow_handshake.write()) = Some(slow);
        }

        let direction = if endpoint.is_listener() { Direction::Inbound } else { Direction::Outbound };
        let link_address = via.map_or_else(|| without_peer(&address), relay::address);
        let actions = self.links.established(now, peer, connection, direction, link_address);
        self.carry_out(actions, now);
    }

    /// Handles a closed connection. `open_connections` counts the connections to the peer that remain.
    fn on_closed(
        &mut self,
        peer: PeerId,
        connection: ConnectionId,
        endpoint: &ConnectedPoint,
        open_connections: u32,
        now: Instant,
    ) {
        let was_last = open_connections == 0;
        if was_last {
            self.gossip.unsubscribed(&peer);
        } else {
            self.subscribe_again(peer, connection, endpoint);
        }

        self.paths.closed(&peer, connection, was_last);
        self.openings.closed(peer, connection);
        self.relay_openings.closed(peer, connection);

        let actions = self.links.closed(peer, connection);
        self.carry_out(actions, now);
        if self.links.is_only_relayed(&peer) {
            self.reachability.relayed(peer, None, now);
        }
    }

    fn on_incoming_failed(&mut self, from: &libp2p::Multiaddr, error: &ListenError, now: Instant) {
        let cause = match error {
            ListenError::Transport(libp2p::TransportError::Other(error)) => Some(error),
            _ => None,
        };
        if let Some(outdated) = cause.and_then(outcome::outdated) {
            self.on_outdated(outdated, without_peer(from), now);
            return;
        }

        let counters = &self.shared.counters;
        match cause.and_then(outcome::outsider) {
            Some(peer) => {
                count(&counters.not_members);
                self.shared.record_outsider(peer);
                tracing::debug!(%peer, %from, "connection refused: the peer is not a member of this cluster");
                self.reachability.quarantine(peer, now);
            }
            None => {
                count(&counters.handshakes_failed);
                tracing::debug!(%from, %error, "incoming connection failed");
            }
        }
    }

    /// Reopens the listeners that are due.
    pub(super) fn listen(&mut self, now: Instant) {
        while let Some(address) = self.listeners.poll(now) {
            match self.swarm.listen_on(address.clone()) {
                Ok(id) => self.listeners.opened(address, id),
                Err(error) => {
                    tracing::debug!(%address, %error, "still cannot listen");
                    self.listeners.failed(address, now);
                }
            }
        }
    }
}
