//! Handles events of the discovery protocols: members seen on the network, members known to others, and their
//! addresses.

use crate::locks::unpoisoned;
use std::time::Instant;

use libp2p::{
    Multiaddr, PeerId,
    core::transport::ListenerId,
    identify,
    kad::{self, GetClosestPeersError, GetClosestPeersOk, QueryResult},
    mdns,
    swarm::{FromSwarm, NetworkBehaviour, NewListenAddr},
};

use super::EventLoop;
use crate::behaviour::NodeBehaviourEvent;
use crate::event::NetworkEvent;
use crate::reachability::AddressSource;
use crate::{
    discovery::{self, MulticastStatus, addresses, protocols},
    relay,
};

/// Members that one answer to a lookup names at most.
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
                let is_new = version.is_some_and(|version| self.shared.identified(peer_id, version));
                self.on_claimed(peer_id, &from, &info.listen_addrs, is_new, now);
            }
            NodeBehaviourEvent::Kademlia(kad::Event::OutboundQueryProgressed { id, result, step, .. }) => {
                let was_ours = step.last && self.lookups.finished(&id);
                if let QueryResult::GetClosestPeers(
                    Ok(GetClosestPeersOk { peers, .. }) | Err(GetClosestPeersError::Timeout { peers, .. }),
                ) = result
                    && self.on_found(&peers, now)
                    && was_ours
                {
                    // An answer names twenty members, so there are probably more.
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
        let same_host = addresses::is_loopback(from);
        let mut usable: Vec<_> =
            claimed.iter().take(CLAIMED_MAX).filter_map(|address| addresses::usable(address, same_host)).collect();
        // The last ones stay if there are too many, and a device may have a dozen temporary IPv6 addresses.
        usable.sort_by_key(|address| addresses::ip(address).map(|ip| (!addresses::is_link_local(ip), ip.is_ipv4())));
        self.paths.review(peer, now);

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

        let changed = self.reachability.changed_addresses(&peer);
        if let Some(addresses) = changed.or_else(|| has_new_version.then(|| self.reachability.addresses(&peer))) {
            self.report([NetworkEvent::Addresses { peer, addresses }]);
        }

        self.lookups.linked(self.links.len(), now);
    }

    /// Handles the members that a lookup found. Returns whether one of them is new.
    fn on_found(&mut self, found: &[kad::PeerInfo], now: Instant) -> bool {
        let same_host = self.links.addresses().any(addresses::is_loopback);
        let mut is_new = false;
        for info in found.iter().take(self.limits.peers_max) {
            for address in
                info.addrs.iter().take(CLAIMED_MAX).filter_map(|address| addresses::usable(address, same_host))
            {
                let was_known = self.reachability.knows(&info.peer_id);
                is_new |= self.reachability.learn(info.peer_id, address, AddressSource::Hearsay, now) && !was_known;
            }
        }
        is_new
    }

    fn on_mdns(&mut self, event: mdns::Event, now: Instant) {
        unpoisoned(self.shared.multicast.write()).handle(&event);
        // An expired announcement proves nothing: connections and dial attempts show whether the peer is there.
        let mdns::Event::Discovered(seen) = event else {
            return;
        };
        for (peer, address) in seen {
            if let Some(address) = addresses::usable(&address, false) {
                self.reachability.learn(peer, address, AddressSource::Sighting, now);
            }
        }
    }

    /// Stops multicast DNS while other members stand in for this node, and starts it again. A node that invites takes
    /// part in any case, because the guest has to find this very node.
    pub(super) fn switch_mdns(&mut self) {
        let Some(stand_ins) = &mut self.stand_ins else { return };
        let mut multicast = unpoisoned(self.shared.multicast.write());
        let me = self.membership.me();
        // A crowd cannot wait for the links: its answers alone would keep the handshakes from ending.
        let answers = |peer: &PeerId| self.running.contains_key(peer) || self.reachability.is_queued(peer);
        let may_rest = stand_ins.update(me, multicast.heard.keys().copied(), answers);
        let is_on = !may_rest || self.membership.is_inviting();
        if is_on == multicast.is_on {
            return;
        }

        let mut mdns = protocols::mdns(me, is_on, &self.limits);
        // The swarm reports each address only once.
        for addr in self.swarm.listeners() {
            let event = FromSwarm::NewListenAddr(NewListenAddr { listener_id: ListenerId::next(), addr });
            mdns.ipv4.on_swarm_event(event);
            mdns.ipv6.on_swarm_event(event);
        }

        *multicast = MulticastStatus {
            is_on,
            problem: mdns.problem.map(|error| error.to_string()),
            ..MulticastStatus::default()
        };

        let behaviour = self.swarm.behaviour_mut();
        behaviour.mdns_ipv4 = mdns.ipv4;
        behaviour.mdns_ipv6 = mdns.ipv6;
    }

    /// Asks for other members. One member's list shows whether the cluster is large, and is enough if so: a Kademlia
    /// lookup asks twenty members, and dials them without a pace.
    pub(super) fn look_up(&mut self, now: Instant) {
        let members = self.links.len();
        if members == 0 || !self.lookups.poll(members, now) {
            return;
        }
        let others = self.links.neighbours();
        let random = discovery::random_target();
        let any = others.iter().find(|other| **other > random).or(others.first()).copied();
        // A new link may lead to another part of the cluster.
        let newest = self.newest_link.take().filter(|peer| others.contains(peer));
        match newest.or(any.filter(|_| self.reachability.is_large())) {
            Some(member) => drop(tokio::spawn(relay::list_members(self.relays.asker(), member))),
            None => self.ask_kademlia(),
        }
    }

    /// Handles a member's list of the others; an older version sends none.
    pub(super) fn on_listed(&mut self, by: PeerId, list: Option<&[kad::PeerInfo]>, now: Instant) {
        self.on_found(list.unwrap_or_default(), now);
        list.into_iter().flatten().for_each(|info| self.reachability.prefer(&info.peer_id));
        if list.is_none() || !self.reachability.is_large() {
            self.ask_kademlia();
        }
        // Lookups name the members near to some place of the key space, and may leave out a few of a large cluster.
        if list.is_none() && self.links.len() >= ANSWER_MEMBERS {
            tokio::spawn(relay::compare(self.relays.asker(), by));
        }
    }

    /// The members with a direct connection, and their addresses.
    pub(super) fn member_list(&self) -> Vec<kad::PeerInfo> {
        let info = |peer_id| kad::PeerInfo { peer_id, addrs: self.reachability.addresses(&peer_id) };
        self.links.neighbours().into_iter().map(info).collect()
    }

    fn ask_kademlia(&mut self) {
        let query = self.swarm.behaviour_mut().kademlia.get_closest_peers(self.membership.me());
        self.lookups.started(query);
        self.look_up_more();
    }

    /// Looks for the addresses of a member that another one knows.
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
