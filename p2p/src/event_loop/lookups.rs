//! Asks other members for addresses, and keeps the table from which Kademlia answers them.
//!
//! | to find | up to 16 other members | more |
//! |---|---|---|
//! | a member that does not answer at its addresses | Kademlia lookup of its id | the same |
//! | unknown members | a neighbour's list, and wide lookups | a neighbour's list, and a lookup of this node's id |
//!
//! A *neighbour* is a member with a direct link. Kademlia dials the members that a lookup asks, without a rate limit. A
//! *wide* lookup asks twenty, which would overload a large cluster while it starts. A lookup of an id asks three.

use std::{num::NonZeroUsize, time::Instant};

use libp2p::{
    PeerId,
    kad::{self, GetClosestPeersError, GetClosestPeersOk, QueryResult},
};

use super::EventLoop;
use crate::discovery::{self, protocols};
use crate::relay;

/// The lookup of an id ends when this many of the members closest to it have answered.
const CLOSEST_MEMBERS: NonZeroUsize = NonZeroUsize::new(3).unwrap();

#[cfg(test)]
mod tests;

impl EventLoop {
    pub(super) fn on_kademlia(&mut self, event: kad::Event, now: Instant) {
        match event {
            // Kademlia also adds each address that this node has dialled, such as a relay's.
            kad::Event::RoutingUpdated { peer, .. } => self.update_directory_entry(peer),
            kad::Event::OutboundQueryProgressed { id, result, step, .. } => {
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
            _ => {}
        }
    }

    /// Passes the changes of the reachability table on to Kademlia's table.
    pub(super) fn update_directory(&mut self) {
        for peer in self.reachability.take_updated() {
            self.update_directory_entry(peer);
        }
    }

    fn update_directory_entry(&mut self, peer: PeerId) {
        if self.links.is_connected(&peer) {
            let addresses = self.reachability.addresses(&peer);
            protocols::set_addresses(&mut self.swarm.behaviour_mut().kademlia, peer, &addresses);
        }
    }

    /// Looks for other members if a lookup is due.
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
        let is_large = self.reachability.is_large();
        let member_to_ask = if is_large { newest.or(random_neighbour) } else { newest };

        if let Some(member) = member_to_ask {
            tokio::spawn(relay::list_members(self.relays.queries(), member));
        }

        match newest {
            // After a new link, `on_listed` decides whether Kademlia is needed.
            Some(_) => {}
            None if !is_large => self.look_up_widely(),
            None if self.reachability.is_congested(now) => {}
            // Connects to the members that others will ask for this node's address.
            None => self.look_up_id(self.membership.me()),
        }
    }

    /// Handles the list of members that another member has sent. `list` is `None` if the request failed.
    pub(super) fn on_listed(&mut self, list: Option<&[kad::PeerInfo]>, now: Instant) {
        let members = list.unwrap_or_default();
        self.on_found(members, now);
        for member in members {
            self.reachability.prefer(&member.peer_id);
        }

        // In a congested cluster, the list has most likely timed out, and a wide lookup would add to the load.
        let lacks_list = list.is_none() && !self.reachability.is_congested(now);
        if lacks_list || !self.reachability.is_large() {
            self.look_up_widely();
        }
    }

    /// The members with a direct connection, and their addresses.
    pub(super) fn member_list(&self) -> Vec<kad::PeerInfo> {
        let neighbours = self.links.neighbours().into_iter();
        neighbours.map(|peer_id| kad::PeerInfo { peer_id, addrs: self.reachability.addresses(&peer_id) }).collect()
    }

    /// Starts two wide lookups: one for the members closest to this node's id, and one for a random id.
    fn look_up_widely(&mut self) {
        let query = self.swarm.behaviour_mut().kademlia.get_closest_peers(self.membership.me());
        self.lookups.started(query);
        self.look_up_more();
    }

    /// Asks the members closest to an id. If one of them names the member with that id, Kademlia connects to it.
    pub(super) fn look_up_id(&mut self, peer: PeerId) {
        tracing::debug!(%peer, "looking up this id");
        self.swarm.behaviour_mut().kademlia.get_n_closest_peers(peer, CLOSEST_MEMBERS);
    }

    /// Asks for members in another part of the key space.
    fn look_up_more(&mut self) {
        let query = self.swarm.behaviour_mut().kademlia.get_closest_peers(discovery::random_target());
        self.lookups.started(query);
    }
}
