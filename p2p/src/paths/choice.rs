//! Decides whether there is a better path to a peer than the one that its link uses. No I/O and no clock.
//!
//! A cable is better than Wi-Fi, and Wi-Fi is better than a tunnel. Between two interfaces of the same kind, the
//! system's routes decide. Each device judges only its own interfaces.

use std::{
    cmp::Reverse,
    net::{IpAddr, SocketAddr},
};

use libp2p::{Multiaddr, multiaddr::Protocol};

use super::SocketEnds;
use crate::discovery::addresses::{self, is_link_local};
use crate::interfaces::{InterfaceKind, LocalAddress};

/// Paths that are tried at one time.
const CANDIDATES_MAX: usize = 4;

/// The path that a link uses now.
#[derive(Clone, Copy)]
pub(crate) struct CurrentLink {
    pub(crate) ends: SocketEnds,
    pub(crate) is_silent: bool,
}

/// The quality of a path. Greater is better, and the fields are compared in order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct PathRank {
    kind: InterfaceKind,
    /// The system's route uses this interface, or the destination is link-local and needs no route.
    follows_route: bool,
    /// The destination is not link-local.
    is_routable: bool,
}

impl PathRank {
    /// Ranks the path from `own` to `to`. `routed_interface` is the index of the interface that the routes choose.
    fn new(own: &LocalAddress, to: IpAddr, routed_interface: Option<u32>) -> Self {
        Self {
            kind: own.kind,
            follows_route: is_link_local(to) || routed_interface == Some(own.index),
            is_routable: !is_link_local(to),
        }
    }
}

/// Returns the paths that are better than the link's, best first, as addresses that name their interface. If the link
/// is silent, any other interface is better. `source` returns the source address that the routes choose for a
/// destination. `all` are this device's addresses, and `peer` the addresses on which the peer listens.
pub(crate) fn better_paths(
    all: &[LocalAddress],
    link: CurrentLink,
    peer: &[SocketAddr],
    source: impl Fn(IpAddr) -> Option<IpAddr>,
) -> Vec<Multiaddr> {
    let find_local = |ip: IpAddr| all.iter().find(|own| own.ip == ip);
    let is_this_host = |ip: IpAddr| ip.is_loopback() || find_local(ip).is_some();
    let routed_interface = |to: IpAddr| source(to).and_then(find_local).map(|own| own.index);

    let remote = link.ends.remote.ip();
    if is_this_host(remote) {
        return Vec::new();
    }

    let used = find_local(link.ends.local);
    // `None` means that the current path does not work. It compares below every rank, so any other path is better.
    let current_rank = match used {
        Some(own) if own.is_running && !link.is_silent => Some(PathRank::new(own, remote, routed_interface(remote))),
        _ => None,
    };

    let mut found = Vec::new();
    for to in peer.iter().filter(|to| !is_this_host(to.ip())) {
        let ip = to.ip();
        let routed = routed_interface(ip);
        // An address outside this device's subnets is dialled through a router, and may belong to another device there.
        // So it is tried only if the link already uses that address, or if the current path does not work.
        let may_route = current_rank.is_none() || ip == remote;

        // Index 0 means that the system does not list its interfaces, so no address could name this one.
        for own in all.iter().filter(|own| own.is_running && own.index != 0) {
            let reaches_peer = own.is_on_link(ip) || (may_route && routed == Some(own.index));
            let is_silent_interface = link.is_silent && used.is_some_and(|used| used.index == own.index);
            let rank = PathRank::new(own, ip, routed);
            if reaches_peer && !is_silent_interface && Some(rank) > current_rank {
                // `Ip6zone` only carries the name of the interface, also for an IPv4 address.
                let interface = Protocol::Ip6zone(own.interface.as_str().into());
                let address: Multiaddr = [interface].into_iter().chain(&addresses::from_socket(*to)).collect();
                found.push((Reverse(rank), address));
            }
        }
    }

    found.sort();
    found.dedup();
    found.into_iter().take(CANDIDATES_MAX).map(|(_, address)| address).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::interfaces::tests::table;

    #[test]
    fn the_better_path_is_chosen() {
        let air = "wlan0 10.0.0.3/24";
        let cable = "eth0 10.0.0.2/24";
        let pulled = "eth0 10.0.0.2/24 down";
        // The interfaces, of which the first has the routes; the link's ends; the peer's addresses; the better paths.
        let cases: [(&[&str], &str, &str, &str); 12] = [
            (&[cable, air], "10.0.0.3 10.0.0.1", "10.0.0.1", "eth0 10.0.0.1"),
            (&[air, cable], "10.0.0.3 10.0.0.1", "10.0.0.1", "eth0 10.0.0.1"),
            (&[cable, air], "10.0.0.2 10.0.0.1", "10.0.0.1", ""),
            (&[pulled, air], "10.0.0.2 10.0.0.1", "10.0.0.1", "wlan0 10.0.0.1"),
            (&[cable, air], "10.0.0.2 10.0.0.1 silent", "10.0.0.1", "wlan0 10.0.0.1"),
            (&[cable], "10.0.0.2 10.0.0.1 silent", "10.0.0.1", ""),
            (&["eth1 10.0.0.4/24", cable], "10.0.0.2 10.0.0.1", "10.0.0.1", "eth1 10.0.0.1"),
            (&[cable, air], "10.0.0.3 10.9.0.1", "10.9.0.1 172.17.0.1", "eth0 10.9.0.1"),
            (&[air, "eth0 fe80::2/64"], "10.0.0.3 10.0.0.1", "10.0.0.1 fe80::1", "eth0 fe80::1"),
            (&[cable, "eth0 fe80::2/64"], "fe80::2 fe80::1", "10.0.0.1 fe80::1", "eth0 10.0.0.1"),
            (&[air, "wg0 10.8.0.2/24"], "10.8.0.2 10.8.0.1", "10.0.0.1", "wlan0 10.0.0.1"),
            // A second address of the same interface, as privacy extensions make them.
            (&["eth0 fd00::3/64", "eth0 fd00::2/64"], "fd00::2 fd00::1", "fd00::1", ""),
        ];
        for (interfaces, link, peer, expected) in cases {
            let all = table(interfaces);
            let ends = link.split(' ').collect::<Vec<_>>();
            let socket = |ip: &str| SocketAddr::new(ip.parse().unwrap(), 1);
            let used = SocketEnds { local: socket(ends[0]).ip(), remote: socket(ends[1]) };
            let peer: Vec<_> = peer.split(' ').map(socket).collect();
            let found =
                better_paths(&all, CurrentLink { ends: used, is_silent: ends.len() == 3 }, &peer, |_| Some(all[0].ip));
            let text: String = found.iter().map(ToString::to_string).collect();
            let words: Vec<_> = text.split('/').skip(2).step_by(2).filter(|word| *word != "1").collect();
            assert_eq!(words.join(" "), expected, "{interfaces:?}, {link}");
        }
    }
}
