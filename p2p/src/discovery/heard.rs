//! Records the announcements that arrive by multicast DNS. They show whether the network forwards multicast, and
//! whether the announced devices also accept connections.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Instant,
};

use libp2p::{Multiaddr, PeerId};

/// Further peers are not counted; a home network has a few dozen.
const PEERS_MAX: usize = 1024;
const ADDRESSES_MAX: usize = 32;

/// The state of multicast DNS on this node.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct MulticastStatus {
    /// Whether multicast DNS runs. It is off if the caller has disabled it. In a large cluster, it is also off while other
    /// members answer in place of this node.
    pub is_on: bool,
    /// The system's error, if it does not work.
    pub problem: Option<String>,
    /// The peers whose announcements arrive now, of this cluster and of others, with their addresses.
    pub heard: BTreeMap<PeerId, BTreeSet<Multiaddr>>,
}

/// The source of [`MulticastStatus`].
#[derive(Default)]
pub(crate) struct MulticastState {
    pub(crate) is_on: bool,
    pub(crate) problem: Option<String>,
    /// The peers that answer in libp2p's format.
    pub(crate) answers: HeardPeers,
    /// The peers that announce DNS-SD services.
    pub(crate) services: HeardPeers,
}

impl MulticastState {
    /// A peer that has services is listed only with their addresses. Behind a repeater, libp2p reports the router's.
    pub(crate) fn status(&self, now: Instant) -> MulticastStatus {
        let heard = self.answers.addresses(now).chain(self.services.addresses(now)).collect();
        MulticastStatus { is_on: self.is_on, problem: self.problem.clone(), heard }
    }
}

/// The announced addresses of peers, each with the time at which it expires. An address without that time stays until
/// it is removed.
#[derive(Default)]
pub(crate) struct HeardPeers(BTreeMap<PeerId, BTreeMap<Multiaddr, Option<Instant>>>);

fn is_valid(expiry: Option<Instant>, now: Instant) -> bool {
    expiry.is_none_or(|expiry| expiry > now)
}

impl HeardPeers {
    /// Returns whether the address is new, or had expired.
    pub(crate) fn insert(&mut self, peer: PeerId, address: &Multiaddr, expiry: Option<Instant>, now: Instant) -> bool {
        self.0.retain(|_, addresses| {
            addresses.retain(|_, expiry| is_valid(*expiry, now));
            !addresses.is_empty()
        });
        if self.0.len() >= PEERS_MAX && !self.0.contains_key(&peer) {
            return true;
        }

        let addresses = self.0.entry(peer).or_default();
        let is_new = !addresses.contains_key(address);
        if !is_new || addresses.len() < ADDRESSES_MAX {
            addresses.insert(address.clone(), expiry);
        }
        is_new
    }

    pub(crate) fn remove(&mut self, peer: &PeerId, address: &Multiaddr) {
        if let Some(addresses) = self.0.get_mut(peer) {
            addresses.remove(address);
        }
    }

    /// Removes the addresses of a peer that are not among the `current` ones.
    pub(crate) fn retain(&mut self, peer: &PeerId, current: &[Multiaddr]) {
        if let Some(addresses) = self.0.get_mut(peer) {
            addresses.retain(|address, _| current.contains(address));
        }
    }

    pub(crate) fn clear(&mut self) {
        self.0.clear();
    }

    /// The peers with a valid address, in ascending order.
    pub(crate) fn peers(&self, now: Instant) -> impl Iterator<Item = PeerId> {
        let heard = self.0.iter().filter(move |(_, all)| all.values().any(|expiry| is_valid(*expiry, now)));
        heard.map(|(peer, _)| *peer)
    }

    fn addresses(&self, now: Instant) -> impl Iterator<Item = (PeerId, BTreeSet<Multiaddr>)> {
        self.peers(now).map(move |peer| {
            let valid = self.0[&peer].iter().filter(|(_, expiry)| is_valid(**expiry, now));
            (peer, valid.map(|(address, _)| address.clone()).collect())
        })
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn at(host: u8) -> Multiaddr {
        format!("/ip4/192.0.2.{host}/tcp/4001").parse().unwrap()
    }

    #[test]
    fn a_peer_is_heard_until_its_last_announcement_has_expired() {
        let peer = PeerId::random();
        let start = Instant::now();
        let later = start + Duration::from_secs(90);
        let mut state = MulticastState::default();
        assert!(state.answers.insert(peer, &at(1), None, start));
        assert!(state.answers.insert(peer, &at(2), Some(later), start));
        assert!(!state.answers.insert(peer, &at(2), Some(later), start));

        state.answers.remove(&peer, &at(1));
        assert_eq!(state.status(start).heard[&peer], [at(2)].into());
        assert!(state.status(later).heard.is_empty());
        assert!(state.answers.insert(peer, &at(2), None, later), "a peer that returns is news");
    }

    #[test]
    fn the_address_of_a_service_hides_that_of_a_repeater() {
        let peer = PeerId::random();
        let now = Instant::now();
        let mut state = MulticastState::default();
        state.answers.insert(peer, &at(254), None, now);
        state.services.insert(peer, &at(1), None, now);
        assert_eq!(state.status(now).heard[&peer], [at(1)].into());

        state.services.retain(&peer, &[]);
        assert_eq!(state.status(now).heard[&peer], [at(254)].into());
    }
}
