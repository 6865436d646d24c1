//! Handles events of the discovery protocols: members seen on the network, members known to others, and their
//! addresses.

use std::time::Instant;

use libp2p::{Multiaddr, PeerId, identify, kad};

use super::EventLoop;
use crate::behaviour::NodeBehaviourEvent;
use crate::discovery::addresses::{self, Loopback};
use crate::event::NetworkEvent;
use crate::reachability::AddressSource;
use crate::release;

/// Further addresses in one message are ignored.
const CLAIMED_MAX: usize = 32;

impl EventLoop {
    pub(super) fn on_behaviour(&mut self, event: NodeBehaviourEvent, now: Instant) {
        match event {
            NodeBehaviourEvent::Links(event) => self.on_stream(event, now),
            NodeBehaviourEvent::Exchanges(event) => self.on_exchange(event),
            NodeBehaviourEvent::Relays(event) => self.on_relay(event),
            NodeBehaviourEvent::Gossip(event) => self.on_gossip(event),
            NodeBehaviourEvent::Identify(identify::Event::Received { connection_id, peer_id, info }) => {
                let Some(from) = self.links.address(&peer_id, connection_id).cloned() else {
                    return;
                };
                let version = release::version_of(&info.agent_version).map(str::to_owned);
                let has_new_version = version.is_some_and(|version| self.shared.record_version(peer_id, version));
                self.on_claimed(peer_id, &from, &info.listen_addrs, has_new_version, now);
            }
            NodeBehaviourEvent::Kademlia(event) => self.on_kademlia(event, now),
            NodeBehaviourEvent::MdnsIpv4(event) | NodeBehaviourEvent::MdnsIpv6(event) => self.on_mdns(event, now),
            _ => {}
        }
    }

    /// Handles the listen addresses that a member reports about itself.
    fn on_claimed(
        &mut self,
        peer: PeerId,
        from: &Multiaddr,
        claimed: &[Multiaddr],
        has_new_version: bool,
        now: Instant,
    ) {
        // One of the addresses may offer a better path than the one that the link uses.
        self.paths.review(peer, now);

        let loopback = if addresses::is_loopback(from) { Loopback::Allow } else { Loopback::Reject };
        let usable: Vec<_> = usable_addresses(claimed, loopback).collect();
        self.reachability.take_claim(peer, &usable, from, now);

        if let Some(addresses) = self.reachability.changed_addresses(&peer) {
            self.report([NetworkEvent::Addresses { peer, addresses }]);
        } else if has_new_version {
            let addresses = self.reachability.addresses(&peer);
            self.report([NetworkEvent::Addresses { peer, addresses }]);
        }

        // A member that reports its addresses triggers a lookup, as a new link does.
        self.lookups.linked(self.links.len(), now);
    }

    /// Handles the members that a lookup found. Returns whether one of them is new.
    pub(super) fn on_found(&mut self, found: &[kad::PeerInfo], now: Instant) -> bool {
        let has_member_on_this_host = self.links.addresses().any(addresses::is_loopback);
        let loopback = if has_member_on_this_host { Loopback::Allow } else { Loopback::Reject };

        let mut has_new_member = false;
        for info in found.iter().take(self.limits.peers_max) {
            // The most useful address is learned last, which puts it in front.
            for address in usable_addresses(&info.addrs, loopback).rev() {
                let was_known = self.reachability.knows(&info.peer_id);
                let is_added = self.reachability.learn(info.peer_id, address, AddressSource::Hearsay, now);
                has_new_member |= is_added && !was_known;
            }
        }
        has_new_member
    }
}

/// The dialable addresses among the first [`CLAIMED_MAX`] of a message.
fn usable_addresses(claimed: &[Multiaddr], loopback: Loopback) -> impl DoubleEndedIterator<Item = Multiaddr> {
    claimed.iter().take(CLAIMED_MAX).filter_map(move |address| addresses::usable(address, loopback))
}
