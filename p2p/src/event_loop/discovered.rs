//! Handles events of the discovery protocols: members seen on the network, members known to others, and their
//! addresses.

use std::time::Instant;

use libp2p::{
    Multiaddr, PeerId, identify,
    kad::{self, GetClosestPeersError, GetClosestPeersOk, QueryResult},
};

use super::EventLoop;
use crate::behaviour::NodeBehaviourEvent;
use crate::event::NetworkEvent;
use crate::reachability::AddressSource;
use crate::{
    discovery::{
        self,
        addresses::{self, Loopback},
        protocols,
    },
    relay,
};

/// The most members that one answer to a Kademlia lookup lists.
const ANSWER_MEMBERS: usize = 20;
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
                let version = protocols::version(&info.agent_version, &info.protocols);
                let has_new_version = version.is_some_and(|version| self.shared.record_version(peer_id, version));
                self.on_claimed(peer_id, &from, &info.listen_addrs, has_new_version, now);
            }
            NodeBehaviourEvent::Kademlia(kad::Event::OutboundQueryProgressed { id, result, step, .. }) => {
                let is_finished_lookup = step.last && self.lookups.finished(&id);
                let QueryResult::GetClosestPeers(
                    Ok(GetClosestPeersOk { peers, .. }) | Err(GetClosestPeersError::Timeout { peers, .. }),
                ) = result
                else {
                    return;
                };

                let has_new_member = self.on_found(&peers, now);
                if has_new_member && is_finished_lookup {
                    // An answer lists at most twenty members, so there are probably more.
                    self.look_up_more();
                }
            }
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
        let mut usable: Vec<_> = usable_addresses(claimed, loopback).collect();
        // The best addresses go last, because the table keeps the last ones if there are too many. A device may have a
        // dozen temporary IPv6 addresses.
        usable.sort_by_key(addresses::preference);
        for address in usable {
            // The peer listens on the host it connected from, so a refused connection to this port later proves that
            // its process is gone.
            let proven = addresses::ip(&address) == addresses::ip(from);
            let source = if proven { AddressSource::Proven } else { AddressSource::Hearsay };
            self.reachability.learn(peer, address, source, now);
        }

        for address in self.reachability.addresses(&peer) {
            self.swarm.behaviour_mut().kademlia.add_address(&peer, address);
        }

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
    fn on_found(&mut self, found: &[kad::PeerInfo], now: Instant) -> bool {
        let has_member_on_this_host = self.links.addresses().any(addresses::is_loopback);
        let loopback = if has_member_on_this_host { Loopback::Allow } else { Loopback::Reject };

        let mut has_new_member = false;
        for info in found.iter().take(self.limits.peers_max) {
            for address in usable_addresses(&info.addrs, loopback) {
                let was_known = self.reachability.knows(&info.peer_id);
                let is_added = self.reachability.learn(info.peer_id, address, AddressSource::Hearsay, now);
                has_new_member |= is_added && !was_known;
            }
        }
        has_new_member
    }

    /// Looks for other members if a lookup is due.
    ///
    /// A Kademlia lookup dials twenty members without a rate limit, which a large cluster has to avoid. So after a new
    /// link, and always in a large cluster, the node first asks one neighbour (a member with a direct link) for its list
    /// of members. [`Self::on_listed`] gets the answer, and turns to Kademlia if the cluster is small or no list came.
    pub(super) fn look_up(&mut self, now: Instant) {
        let members = self.links.len();
        if members == 0 || !self.lookups.poll(members, now) {
            return;
        }

        let neighbours = self.links.neighbours();
        // The neighbours are sorted by id, so the first one after a random id is a random choice.
        let random_id = discovery::random_target();
        let random_neighbour = neighbours.iter().find(|peer| **peer > random_id).or(neighbours.first()).copied();
        // A new link may lead to another part of the cluster.
        let newest = self.newest_link.take().filter(|peer| neighbours.contains(peer));
        let member_to_ask = if self.reachability.is_large() { newest.or(random_neighbour) } else { newest };

        match member_to_ask {
            Some(member) => drop(tokio::spawn(relay::list_members(self.relays.queries(), member))),
            None => self.ask_kademlia(),
        }
    }

    /// Handles the list of members that the member `by` has sent. `list` is `None` if the request failed, for example
    /// because `by` runs an older version.
    pub(super) fn on_listed(&mut self, by: PeerId, list: Option<&[kad::PeerInfo]>, now: Instant) {
        let members = list.unwrap_or_default();
        self.on_found(members, now);
        for member in members {
            self.reachability.prefer(&member.peer_id);
        }

        if list.is_none() || !self.reachability.is_large() {
            self.ask_kademlia();
        }
        // Kademlia returns only the members closest to one key, so it may miss a few members of a large cluster. Without
        // a list, the node therefore asks `by` for the bare ids of its neighbours, and then looks up each unknown id.
        if list.is_none() && self.links.len() >= ANSWER_MEMBERS {
            tokio::spawn(relay::report_neighbours(self.relays.queries(), by));
        }
    }

    /// The members with a direct connection, and their addresses.
    pub(super) fn member_list(&self) -> Vec<kad::PeerInfo> {
        let neighbours = self.links.neighbours().into_iter();
        neighbours.map(|peer_id| kad::PeerInfo { peer_id, addrs: self.reachability.addresses(&peer_id) }).collect()
    }

    /// Starts two Kademlia lookups: one for the members closest to this node's id, and one for a random id.
    fn ask_kademlia(&mut self) {
        let query = self.swarm.behaviour_mut().kademlia.get_closest_peers(self.membership.me());
        self.lookups.started(query);
        self.look_up_more();
    }

    /// Looks for the addresses of a member that another member has listed.
    pub(super) fn look_for(&mut self, peer: PeerId) {
        if peer != self.membership.me() && !self.reachability.knows(&peer) {
            let query = self.swarm.behaviour_mut().kademlia.get_closest_peers(peer);
            self.lookups.started(query);
        }
    }

    /// Asks for members in another part of the key space.
    fn look_up_more(&mut self) {
        let query = self.swarm.behaviour_mut().kademlia.get_closest_peers(discovery::random_target());
        self.lookups.started(query);
    }
}

/// The dialable addresses among the first [`CLAIMED_MAX`] of a message.
fn usable_addresses(claimed: &[Multiaddr], loopback: Loopback) -> impl Iterator<Item = Multiaddr> {
    claimed.iter().take(CLAIMED_MAX).filter_map(move |address| addresses::usable(address, loopback))
}
