//! Finds the parts of a local network that this device's routes lead elsewhere. Covers IPv4, and changes no route.
//!
//! A laptop has 192.168.1.7/24 on `wlan0`, and its VPN adds a route for the office's 192.168.1.0/24. Multicast still uses
//! `wlan0`, so the laptop and a NAS at home hear each other. But all packets for the NAS disappear in the tunnel.

use std::{
    io,
    net::{IpAddr, Ipv4Addr, SocketAddr, UdpSocket},
};

use super::{InterfaceKind, LocalAddress, list, source};

/// The address of a node that this device cannot reach.
#[doc(hidden)]
#[derive(Debug, Clone, Copy)]
pub struct UnreachedNode {
    pub address: SocketAddr,
    /// Its announcements arrive, so it is nearby even if it is in another subnet.
    pub is_heard: bool,
}

/// The fate of packets that should go to a local network.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RouteClaim {
    /// They go into the VPN with this interface.
    Vpn(String),
    /// They go to this other interface, such as a bridge for containers.
    Interface(String),
    /// A firewall on this device refuses them, while the VPN with this interface is up.
    KillSwitch(String),
    /// A route or a rule rejects them.
    NoRoute,
}

/// A local network, or a host nearby, that packets do not reach.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClaimedRoute {
    /// A subnet such as `192.168.1.0/24`, or one address.
    pub destination: String,
    pub claim: RouteClaim,
    /// The claim covers one of the unreached nodes.
    pub hides_node: bool,
}

/// Asks the system for its routes to this device's subnets and to the unreached nodes. While a VPN is up, it sends an
/// empty UDP packet to the nodes in those subnets.
#[must_use]
pub fn claimed_routes(unreached: &[UnreachedNode]) -> Vec<ClaimedRoute> {
    find_claims(&list(&[]), unreached, source, is_refused_by_firewall)
}

/// Linux reports to the sender that its firewall has dropped a UDP packet. TCP only times out.
fn is_refused_by_firewall(to: SocketAddr) -> bool {
    let sent = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).and_then(|socket| socket.send_to(&[], to));
    sent.is_err_and(|error| error.kind() == io::ErrorKind::PermissionDenied)
}

/// `source` returns the source address that the routes choose for a destination.
fn find_claims(
    all: &[LocalAddress],
    unreached: &[UnreachedNode],
    source: impl Fn(IpAddr) -> Option<IpAddr>,
    is_refused: impl Fn(SocketAddr) -> bool,
) -> Vec<ClaimedRoute> {
    let find_local = |ip: IpAddr| all.iter().find(|own| own.ip == ip);
    let vpn = all.iter().find(|own| own.is_running && own.kind == InterfaceKind::Tunnel);
    let unreached =
        || unreached.iter().filter(|node| node.address.is_ipv4() && find_local(node.address.ip()).is_none());

    let mut found = Vec::new();
    for lan in all.iter().filter(|own| own.is_in_lan()) {
        let Some(subnet) = Subnet::of(lan) else { continue };
        let claim_of = |to: IpAddr| match source(to) {
            Some(from) => diversion(lan, find_local(from)?, to),
            None => Some(RouteClaim::NoRoute),
        };

        let nodes = || unreached().map(|node| node.address).filter(|address| lan.is_on_link(address.ip()));
        let of_node = nodes().find_map(|address| claim_of(address.ip())).or_else(|| {
            let vpn = vpn?;
            nodes().any(&is_refused).then(|| RouteClaim::KillSwitch(vpn.interface.clone()))
        });

        // Without a node to try, two hosts stand for the subnet. A part of it may rightly belong to containers.
        let samples = subnet.outer_hosts.into_iter().filter(|ip| find_local(*ip).is_none());
        let claims: Vec<_> = samples.map(claim_of).collect();
        let is_whole = claims.iter().all(Option::is_some);
        let of_subnet = claims.into_iter().flatten().find(|claim| is_whole || matches!(claim, RouteClaim::Vpn(_)));

        let hides_node = of_node.is_some();
        found.extend(of_node.or(of_subnet).map(|claim| ClaimedRoute { destination: subnet.name, claim, hides_node }));
    }

    // A VPN with the default route also takes the packets for the other VLANs of a home.
    for ip in unreached().filter(|node| node.is_heard).map(|node| node.address.ip()) {
        let via = source(ip).and_then(find_local).filter(|via| via.kind == InterfaceKind::Tunnel);
        if let Some(via) = via
            && !all.iter().any(|own| own.is_on_link(ip))
        {
            let claim = RouteClaim::Vpn(via.interface.clone());
            found.push(ClaimedRoute { destination: ip.to_string(), claim, hides_node: true });
        }
    }
    found
}

/// Judges a route that uses `via` for a host in the subnet of `lan`. A cable and Wi-Fi may lead to the same subnet.
fn diversion(lan: &LocalAddress, via: &LocalAddress, to: IpAddr) -> Option<RouteClaim> {
    let is_same_network = via.index == lan.index || (via.kind >= InterfaceKind::Wireless && via.is_on_link(to));
    match via.kind {
        _ if is_same_network => None,
        InterfaceKind::Tunnel => Some(RouteClaim::Vpn(via.interface.clone())),
        _ => Some(RouteClaim::Interface(via.interface.clone())),
    }
}

struct Subnet {
    name: String,
    /// The first and the last host.
    outer_hosts: [IpAddr; 2],
}

impl Subnet {
    /// `None` for IPv6, and for a subnet that is unknown or has no room for two hosts.
    fn of(own: &LocalAddress) -> Option<Self> {
        let IpAddr::V4(ip) = own.ip else { return None };
        let host_mask = u32::MAX.checked_shr(own.prefix_bits.into()).filter(|mask| *mask > 1)?;
        let first = ip.to_bits() & !host_mask;
        Some(Self {
            name: format!("{}/{}", Ipv4Addr::from_bits(first), own.prefix_bits),
            outer_hosts: [first + 1, first + host_mask - 1].map(|bits| Ipv4Addr::from_bits(bits).into()),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::interfaces::tests::table;

    /// The claims on a device whose routes for the hosts in `diverted` use the address `via`. It cannot reach `node`.
    fn claims(other: &str, diverted: &[&str], via: &str, node: Option<(&str, bool)>, is_refused: bool) -> String {
        let all = table(&["wlan0 10.0.0.7/24", other]);
        let source = |to: IpAddr| if diverted.contains(&&*to.to_string()) { via.parse().ok() } else { Some(all[0].ip) };
        let node =
            node.map(|(ip, is_heard)| UnreachedNode { address: SocketAddr::new(ip.parse().unwrap(), 1), is_heard });

        let found = find_claims(&all, node.as_slice(), source, |_| is_refused);
        found.iter().map(|it| format!("{} {:?} {}", it.destination, it.claim, it.hides_node)).collect()
    }

    #[test]
    fn a_claim_on_the_subnet_is_found_without_a_node() {
        let whole = &["10.0.0.1", "10.0.0.254"][..];
        for (other, diverted, via, expected) in [
            ("wg0 10.8.0.2/32", &[][..], "10.8.0.2", ""),
            ("wg0 10.8.0.2/32", &whole[1..], "10.8.0.2", r#"10.0.0.0/24 Vpn("wg0") false"#),
            ("tun0 10.0.0.99/24", whole, "10.0.0.99", r#"10.0.0.0/24 Vpn("tun0") false"#),
            ("br-1 10.0.0.99/16", whole, "10.0.0.99", r#"10.0.0.0/24 Interface("br-1") false"#),
            ("wg0 10.8.0.2/32", whole, "no route", "10.0.0.0/24 NoRoute false"),
            ("eth0 10.0.0.8/24", whole, "10.0.0.8", ""),
            ("macvlan0 10.0.0.225/32", &whole[1..], "10.0.0.225", ""),
        ] {
            assert_eq!(claims(other, diverted, via, None, false), expected, "{other}, {diverted:?}");
        }
    }

    #[test]
    fn a_claim_on_a_node_counts_only_if_the_node_is_nearby() {
        let vpn = "wg0 10.8.0.2/24";
        for (ip, is_heard, expected) in [
            ("10.0.0.9", false, r#"10.0.0.0/24 Vpn("wg0") true"#),
            ("10.0.1.9", true, r#"10.0.1.9 Vpn("wg0") true"#),
            ("10.0.1.9", false, ""),
            ("10.8.0.9", true, ""),
        ] {
            assert_eq!(claims(vpn, &[ip], "10.8.0.2", Some((ip, is_heard)), false), expected, "{ip}");
        }

        let node = Some(("10.0.0.9", false));
        assert_eq!(claims(vpn, &[], "", node, true), r#"10.0.0.0/24 KillSwitch("wg0") true"#);
        assert_eq!(claims("docker0 172.17.0.1/16", &[], "", node, true), "");
    }
}
