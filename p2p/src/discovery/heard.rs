//! Records the announcements that arrive by multicast DNS. They show whether the network forwards multicast, and
//! whether the announced devices also accept connections.

use std::collections::{BTreeMap, BTreeSet};

use libp2p::{Multiaddr, PeerId, mdns};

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

impl MulticastStatus {
    pub(crate) fn handle(&mut self, event: &mdns::Event) {
        match event {
            mdns::Event::Discovered(discovered) => {
                for (peer, address) in discovered {
                    self.insert(peer, address);
                }
            }
            mdns::Event::Expired(expired) => {
                for (peer, address) in expired {
                    self.remove(peer, address);
                }
            }
        }
    }

    fn insert(&mut self, peer: &PeerId, address: &Multiaddr) {
        if self.heard.len() >= PEERS_MAX && !self.heard.contains_key(peer) {
            return;
        }
        let addresses = self.heard.entry(*peer).or_default();
        if addresses.len() < ADDRESSES_MAX {
            addresses.insert(address.clone());
        }
    }

    fn remove(&mut self, peer: &PeerId, address: &Multiaddr) {
        let Some(addresses) = self.heard.get_mut(peer) else { return };
        addresses.remove(address);
        if addresses.is_empty() {
            self.heard.remove(peer);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_peer_is_heard_until_its_last_announcement_has_expired() {
        let peer = PeerId::random();
        let at = |port: u16| (peer, format!("/ip4/192.0.2.1/tcp/{port}").parse().unwrap());
        let mut multicast = MulticastStatus::default();
        multicast.handle(&mdns::Event::Discovered(vec![at(1), at(2)]));
        multicast.handle(&mdns::Event::Expired(vec![at(1)]));
        assert_eq!(multicast.heard[&peer], [at(2).1].into());
        multicast.handle(&mdns::Event::Expired(vec![at(2)]));
        assert!(multicast.heard.is_empty());
    }
}
