//! Decides whether there is a better path to a peer than the one that its link uses. No I/O and no clock.
//!
//! A cable is better than Wi-Fi, and Wi-Fi than a tunnel. Between two of a kind, the system's routes decide. Each device
//! judges only its own interfaces.

use std::{
    cmp::Reverse,
    net::{IpAddr, SocketAddr},
};

use libp2p::{Multiaddr, multiaddr::Protocol};

use super::SocketEnds;
use crate::discovery::addresses::{self, is_link_local};
use crate::interfaces::LocalAddress;

/// Paths that are tried at one time.
const CANDIDATES_MAX: usize = 4;

/// The better paths, best first, as addresses that name their interface. If the link is silent, any other interface is
/// better. `source` tells from which address the routes would send to another.
pub(crate) fn better_paths(
    all: &[LocalAddress],
    (link, is_silent): (SocketEnds, bool),
    peer: &[SocketAddr],
    source: impl Fn(IpAddr) -> Option<IpAddr>,
) -> Vec<Multiaddr> {
    let find = |ip: IpAddr| all.iter().find(|own| own.ip == ip);
    let is_here = |ip: IpAddr| ip.is_loopback() || find(ip).is_some();
    if is_here(link.remote.ip()) {
        return Vec::new();
    }

    let routed = |to: IpAddr| source(to).and_then(find).map(|own| own.index);
    let rank = |own: &LocalAddress, to: IpAddr, routed: Option<u32>| {
        (own.kind, is_link_local(to) || routed == Some(own.index), !is_link_local(to))
    };
    let used = find(link.local);
    let current = used.filter(|own| own.is_running && !is_silent);
    let current = current.map(|own| rank(own, link.remote.ip(), routed(link.remote.ip())));
    let mut found = Vec::new();

    for to in peer.iter().filter(|to| !is_here(to.ip())) {
        let ip = to.ip();
        let routed = routed(to.ip());
        // Behind a router, only the address in use is known to be the peer's, unless there is nothing to lose.
        let may_route = current.is_none() || ip == link.remote.ip();
        for own in all.iter().filter(|own| own.is_running && own.index != 0) {
            let leads_there = own.is_on_link(ip) || (may_route && routed == Some(own.index));
            let is_excluded = is_silent && used.is_some_and(|used| used.index == own.index);
            let rank = rank(own, ip, routed);
            if leads_there && !is_excluded && Some(rank) > current {
                let zone = Protocol::Ip6zone(own.interface.as_str().into());
                found.push((Reverse(rank), [zone].into_iter().chain(&addresses::of(*to)).collect::<Multiaddr>()));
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
            let found = better_paths(&all, (used, ends.len() == 3), &peer, |_| Some(all[0].ip));
            let text: String = found.iter().map(ToString::to_string).collect();
            let words: Vec<_> = text.split('/').skip(2).step_by(2).filter(|word| *word != "1").collect();
            assert_eq!(words.join(" "), expected, "{interfaces:?}, {link}");
        }
    }
}
