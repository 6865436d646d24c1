//! Guesses where members are after DHCP has dealt out the same addresses anew. A device keeps its port, so each member's
//! port is tried at the addresses that the others had, and that this device had. No I/O and no clock.

use std::{collections::BTreeSet, net::IpAddr};

use libp2p::{Multiaddr, PeerId};

use crate::discovery::addresses;
use crate::interfaces::LocalAddress;

/// One member that is found tells where the others are.
const MEMBERS_MAX: usize = 8;
const HOSTS_MAX: usize = 16;

/// The addresses to try for each member. `known` are the saved ones, those of this device among them.
pub(crate) fn guesses(
    known: &[(PeerId, Vec<Multiaddr>)],
    me: PeerId,
    own: &[LocalAddress],
) -> Vec<(PeerId, Vec<Multiaddr>)> {
    let is_near =
        |(ip, _): &(IpAddr, u16)| ip.is_ipv4() && !ip.is_loopback() && own.iter().any(|own| own.is_on_link(*ip));
    let near = |saved: &[Multiaddr]| saved.iter().filter_map(addresses::tcp).filter(is_near).collect::<Vec<_>>();
    let hosts = known.iter().flat_map(|(_, saved)| near(saved)).map(|(ip, _)| ip);
    let hosts: BTreeSet<_> = hosts.filter(|ip| own.iter().all(|own| own.ip != *ip)).collect();
    let guess = |(peer, saved): &(PeerId, Vec<Multiaddr>)| {
        let (former, port) = *near(saved).first()?;
        let others = hosts.iter().filter(|ip| **ip != former).take(HOSTS_MAX);
        Some((*peer, others.map(|ip| addresses::of((*ip, port).into())).collect()))
    };
    known.iter().filter(|(peer, _)| *peer != me).filter_map(guess).take(MEMBERS_MAX).collect()
}
