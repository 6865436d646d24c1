//! Guesses the members' addresses after DHCP has reassigned the same addresses to different devices. A device keeps its
//! port, so each member's port is tried at the former addresses of the other members and of this device. No I/O and no
//! clock.

use std::{collections::BTreeSet, net::SocketAddr};

use libp2p::{Multiaddr, PeerId};

use crate::discovery::addresses;
use crate::interfaces::LocalAddress;

/// A few members are enough, because any member that is found reports the addresses of the others.
const MEMBERS_MAX: usize = 8;
const HOSTS_MAX: usize = 16;

/// The addresses to try for one member.
pub(crate) struct AddressGuess {
    pub(crate) peer: PeerId,
    pub(crate) addresses: Vec<Multiaddr>,
}

/// Guesses addresses for the first few members. `known` holds the saved addresses, including this device's own.
pub(crate) fn guesses(known: &[(PeerId, Vec<Multiaddr>)], me: PeerId, own: &[LocalAddress]) -> Vec<AddressGuess> {
    let former_hosts = known.iter().flat_map(|(_, saved)| on_local_subnet(saved, own)).map(|socket| socket.ip());
    // No member can have an address that this device has now.
    let hosts: BTreeSet<_> = former_hosts.filter(|ip| own.iter().all(|own| own.ip != *ip)).collect();

    let mut guesses = Vec::new();
    for (peer, saved) in known.iter().filter(|(peer, _)| *peer != me) {
        let Some(former) = on_local_subnet(saved, own).next() else { continue };
        let other_hosts = hosts.iter().filter(|ip| **ip != former.ip()).take(HOSTS_MAX);
        let addresses = other_hosts.map(|ip| addresses::from_socket(SocketAddr::new(*ip, former.port()))).collect();
        guesses.push(AddressGuess { peer: *peer, addresses });
        if guesses.len() == MEMBERS_MAX {
            break;
        }
    }
    guesses
}

/// The saved IPv4 addresses that lie in one of this device's subnets, without loopback addresses.
fn on_local_subnet(saved: &[Multiaddr], own: &[LocalAddress]) -> impl Iterator<Item = SocketAddr> {
    saved.iter().filter_map(addresses::to_socket).filter(|socket| {
        let ip = socket.ip();
        ip.is_ipv4() && !ip.is_loopback() && own.iter().any(|own| own.is_on_link(ip))
    })
}
