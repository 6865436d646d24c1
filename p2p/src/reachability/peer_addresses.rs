//! The addresses of one peer, ordered by what is known about them. No I/O and no clock.
//!
//! A node in a container was dialled at its host's `10.0.0.9:4001`, and reports `172.17.0.2:4001` as its own address. The
//! container is replaced, connects from `10.0.0.9`, and reports `172.17.0.3:4001`:
//!
//! ```text
//!           proven          unproven, most useful first
//! before    10.0.0.9:4001   172.17.0.2:4001
//! after     10.0.0.9:4001   172.17.0.3:4001  172.17.0.2:4001
//! ```
//!
//! An outdated address is kept while there is room, because a laptop comes home again. A new address always gets a
//! place: the last unproven one makes room, and at most half of the places hold proven addresses.

use libp2p::Multiaddr;

use crate::discovery::addresses;

#[derive(Default)]
pub(super) struct PeerAddresses {
    /// The latest first.
    proven: Vec<Multiaddr>,
    /// The most useful first.
    unproven: Vec<Multiaddr>,
}

impl PeerAddresses {
    pub(super) fn proven(&self) -> &[Multiaddr] {
        &self.proven
    }

    pub(super) fn unproven(&self) -> &[Multiaddr] {
        &self.unproven
    }

    pub(super) fn len(&self) -> usize {
        self.proven.len() + self.unproven.len()
    }

    /// All addresses, the most useful first.
    pub(super) fn all(&self) -> Vec<Multiaddr> {
        [self.proven(), self.unproven()].concat()
    }

    /// The single address that is most likely to work.
    pub(super) fn best(&self) -> Option<Multiaddr> {
        // Among equals, `max_by_key` returns the last.
        self.all().into_iter().rev().max_by_key(addresses::preference)
    }

    /// Adds an address that may work, keeping at most `max`. Returns true if the address is new.
    pub(super) fn add(&mut self, address: Multiaddr, max: usize) -> bool {
        let is_new = !self.proven.contains(&address) && !self.unproven.contains(&address);
        if is_new {
            self.unproven.insert(0, address);
            self.limit(max);
        }
        is_new
    }

    /// Records that the address has just led to the peer.
    pub(super) fn prove(&mut self, address: Multiaddr, max: usize) {
        self.remove(&address);
        self.proven.insert(0, address);
        self.limit(max);
    }

    /// Takes the addresses on which the peer says it listens. `from` is the remote address of the connection.
    pub(super) fn take_claim(&mut self, claimed: &[Multiaddr], from: &Multiaddr, max: usize) {
        let is_on_peers_host =
            |address: &Multiaddr| addresses::ip(from).is_some_and(|ip| addresses::ip(address) == Some(ip));
        // A peer knows neither the names that lead to it, nor the address of a host that forwards a port to it.
        let is_behind_nat = !claimed.iter().any(is_on_peers_host);
        let is_unknown_to_peer = |address: &Multiaddr| {
            addresses::is_name(address) || address == from || (is_behind_nat && is_on_peers_host(address))
        };

        let former = self.all();
        self.proven.retain(|address| claimed.contains(address) || is_unknown_to_peer(address));
        // The peer listens on the host that the connection comes from, so a later refusal at this port proves that its
        // process is gone.
        for address in claimed.iter().filter(|address| is_on_peers_host(address)) {
            self.proven.retain(|proven| proven != address);
            self.proven.insert(0, address.clone());
        }

        // A device may have a dozen temporary IPv6 addresses, which must not displace its IPv4 address.
        let mut claimed = claimed.to_vec();
        claimed.sort_by_key(|address| std::cmp::Reverse(addresses::preference(address)));
        let (still_valid, others): (Vec<_>, Vec<_>) = former.into_iter().partition(is_unknown_to_peer);
        self.unproven.clear();
        for address in still_valid.into_iter().chain(claimed).chain(others) {
            if !self.proven.contains(&address) && !self.unproven.contains(&address) {
                self.unproven.push(address);
            }
        }
        self.limit(max);
    }

    pub(super) fn remove(&mut self, address: &Multiaddr) {
        self.proven.retain(|known| known != address);
        self.unproven.retain(|known| known != address);
    }

    /// Moves the proven addresses behind all others, because they have stopped working.
    pub(super) fn clear_proven(&mut self) {
        self.unproven.append(&mut self.proven);
    }

    fn limit(&mut self, max: usize) {
        let oldest = self.proven.split_off(max.div_ceil(2).min(self.proven.len()));
        self.unproven.extend(oldest);
        self.unproven.truncate(max - self.proven.len());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MAX: usize = 8;

    fn at(host: &str, port: u16) -> Multiaddr {
        addresses::from_socket((host.parse::<std::net::IpAddr>().unwrap(), port).into())
    }

    fn lan(n: u8) -> Multiaddr {
        at(&format!("10.0.0.{n}"), 4001)
    }

    #[test]
    fn new_addresses_get_a_place_however_many_have_worked() {
        let mut known = PeerAddresses::default();
        for n in 1..=20 {
            known.prove(lan(n), MAX);
        }
        for n in 21..=24 {
            assert!(known.add(lan(n), MAX));
        }

        assert_eq!(known.proven(), [20, 19, 18, 17].map(lan));
        assert_eq!(known.unproven(), [24, 23, 22, 21].map(lan));
    }

    #[test]
    fn an_address_that_works_again_is_the_first() {
        let mut known = PeerAddresses::default();
        for n in [1, 2, 1] {
            known.prove(lan(n), MAX);
        }
        assert_eq!(known.all(), [1, 2].map(lan));
    }

    #[test]
    fn an_address_that_the_peer_has_given_up_loses_its_proof_and_goes_last() {
        let mut known = PeerAddresses::default();
        known.prove(lan(1), MAX);
        known.prove(lan(2), MAX);

        known.take_claim(&[lan(2), lan(3), lan(4)], &at("10.0.0.3", 50_000), MAX);
        assert_eq!(known.proven(), [3, 2].map(lan));
        assert_eq!(known.unproven(), [4, 1].map(lan));

        known.take_claim(&[at("10.0.0.3", 4002)], &at("10.0.0.3", 50_001), MAX);
        assert_eq!(known.proven(), [at("10.0.0.3", 4002)], "a new port replaces the old one");
    }

    #[test]
    fn a_forwarded_port_and_a_name_outlast_any_number_of_claims() {
        let name: Multiaddr = "/dns/nas.local/tcp/4001".parse().unwrap();
        let mut known = PeerAddresses::default();
        known.add(name.clone(), MAX);
        known.add(lan(9), MAX);

        for n in 2..=20 {
            let mut claimed: Vec<_> = (1..=12).map(|temporary| at(&format!("fd00::{n}:{temporary}"), 4001)).collect();
            let own = at(&format!("172.17.0.{n}"), 4001);
            claimed.push(own.clone());
            known.take_claim(&claimed, &at("10.0.0.9", 50_000), MAX);

            assert_eq!(known.all()[..3], [lan(9), name.clone(), own]);
            assert_eq!(known.len(), MAX);
            assert_eq!(known.best(), Some(lan(9)));
        }
    }
}
