//! This device's network interfaces: their kinds, and which of their addresses are worth announcing.
//!
//! Knows no peers. libp2p's own list has neither names nor states, and names the far end of a point-to-point link.

use std::{
    cmp::Reverse,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, UdpSocket},
    path::Path,
};

use if_addrs::IfAddr;
use libp2p::Multiaddr;

use crate::discovery::addresses::{self, is_link_local};

pub(crate) mod changes;

/// Addresses of container bridges that are announced. A peer remembers few addresses, and a host may have dozens.
const CONTAINER_ADDRESSES_MAX: usize = 2;
/// Reserved for documentation, so only a default route leads to them.
const ELSEWHERE: [IpAddr; 2] =
    [IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1)), IpAddr::V6(Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1))];

const CONTAINER_NAMES: [&str; 14] = [
    "docker", "br-", "veth", "virbr", "vnet", "podman", "cni", "flannel", "cali", "cilium", "kube", "lx", "vmnet",
    "vboxnet",
];
const TUNNEL_NAMES: [&str; 10] = ["tun", "tap", "utun", "wg", "tailscale", "zt", "nebula", "ppp", "rmnet", "ww"];

/// The kinds of interfaces, from the least useful to the best.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum InterfaceKind {
    /// Leads only to containers or virtual machines on this host.
    Container,
    /// A VPN, or a mobile network.
    Tunnel,
    Wireless,
    /// Also any interface of which nothing else is known.
    Wired,
}

impl InterfaceKind {
    /// Asks Linux's `/sys`, and goes by the name where that says nothing.
    fn of(name: &str, is_point_to_point: bool) -> Self {
        let dir = Path::new("/sys/class/net").join(name);
        let is_named = |prefixes: &[&str]| prefixes.iter().any(|prefix| name.starts_with(prefix));
        if let Ok(ports) = dir.join("brif").read_dir() {
            let has_hardware = ports.flatten().any(|port| dir.with_file_name(port.file_name()).join("device").exists());
            if has_hardware { Self::Wired } else { Self::Container }
        } else if is_named(&CONTAINER_NAMES) {
            Self::Container
        } else if is_point_to_point || is_named(&TUNNEL_NAMES) {
            Self::Tunnel
        } else if is_named(&["wl", "Wi-Fi", "WLAN"]) || dir.join("wireless").exists() {
            Self::Wireless
        } else {
            Self::Wired
        }
    }
}

/// One address of this device, with its interface.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct LocalAddress {
    pub(crate) ip: IpAddr,
    pub(crate) prefix_bits: u8,
    pub(crate) interface: String,
    /// 0 if the system does not list its interfaces.
    pub(crate) index: u32,
    pub(crate) kind: InterfaceKind,
    /// The interface is up and has a carrier.
    pub(crate) is_running: bool,
}

impl LocalAddress {
    /// Whether the other address is in the subnet of this one.
    pub(crate) fn is_on_link(&self, other: IpAddr) -> bool {
        let common_bits = match (self.ip, other) {
            (IpAddr::V4(own), IpAddr::V4(other)) => (own.to_bits() ^ other.to_bits()).leading_zeros(),
            (IpAddr::V6(own), IpAddr::V6(other)) => (own.to_bits() ^ other.to_bits()).leading_zeros(),
            _ => return false,
        };
        common_bits >= self.prefix_bits.into()
    }
}

/// All addresses of this device: those of default routes first, then by the kind of their interface.
///
/// Android and some containers refuse to list them. The result then has those of the default routes, and those of the
/// `known` ones that still exist.
pub(crate) fn list(known: &[IpAddr]) -> Vec<LocalAddress> {
    let defaults: Vec<_> = ELSEWHERE.into_iter().filter_map(source).collect();
    let Ok(listed) = if_addrs::get_if_addrs() else { return unlisted(defaults.iter().chain(known).copied()) };
    let address = |found: &if_addrs::Interface| LocalAddress {
        ip: found.ip(),
        prefix_bits: match &found.addr {
            IfAddr::V4(address) => address.prefixlen,
            IfAddr::V6(address) => address.prefixlen,
        },
        interface: found.name.clone(),
        index: found.index.unwrap_or_default(),
        kind: match InterfaceKind::of(&found.name, found.is_p2p()) {
            InterfaceKind::Container if defaults.contains(&found.ip()) => InterfaceKind::Wired,
            kind => kind,
        },
        is_running: found.is_oper_up(),
    };

    let mut all: Vec<_> = listed.iter().map(address).collect();
    all.sort_by_key(|own| (!defaults.contains(&own.ip), Reverse(own.kind)));
    all
}

fn unlisted(guesses: impl Iterator<Item = IpAddr>) -> Vec<LocalAddress> {
    let mut all = Vec::<LocalAddress>::new();
    for ip in guesses.chain([Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()]) {
        // Only an address of this device can be bound.
        if all.iter().all(|own| own.ip != ip) && UdpSocket::bind((ip, 0)).is_ok() {
            let interface = String::new();
            let kind = InterfaceKind::Wired;
            all.push(LocalAddress { ip, prefix_bits: u8::MAX, interface, index: 0, kind, is_running: true });
        }
    }
    all
}

/// The address from which this device would send to another. Connecting a UDP socket chooses it and sends nothing.
pub(crate) fn source(to: IpAddr) -> Option<IpAddr> {
    let any = if to.is_ipv4() { IpAddr::V4(Ipv4Addr::UNSPECIFIED) } else { IpAddr::V6(Ipv6Addr::UNSPECIFIED) };
    let socket = UdpSocket::bind((any, 0)).ok()?;
    socket.connect((to, 9)).ok()?;
    Some(socket.local_addr().ok()?.ip())
}

/// The addresses to tell peers. A link-local one counts only on an interface that has no other.
pub(crate) fn announced(all: &[LocalAddress]) -> Vec<IpAddr> {
    let has_other = |own: &LocalAddress| all.iter().any(|other| other.index == own.index && !is_link_local(other.ip));
    let mut containers = 0;
    let is_useful = |own: &&LocalAddress| {
        let is_container = own.kind == InterfaceKind::Container;
        if !own.is_running || (own.ip.is_ipv6() && is_link_local(own.ip) && (is_container || has_other(own))) {
            return false;
        }
        containers += usize::from(is_container);
        !is_container || containers <= CONTAINER_ADDRESSES_MAX
    };
    all.iter().filter(is_useful).map(|own| own.ip).collect()
}

/// The IPv4 addresses of this device in local networks, in order: without those of VPNs and containers.
#[doc(hidden)]
#[must_use]
pub fn lan_addresses() -> Vec<Ipv4Addr> {
    let in_lan = |own: LocalAddress| match own.ip {
        IpAddr::V4(ip) if own.is_running && own.kind >= InterfaceKind::Wireless && !ip.is_loopback() => Some(ip),
        _ => None,
    };
    let mut all: Vec<_> = list(&[]).into_iter().filter_map(in_lan).collect();
    all.sort_unstable();
    all
}

/// Orders a node's listen addresses for a ticket, which takes only the first few: one of each interface before a second
/// of any, and container bridges last. Loopback addresses remain only if there are no others.
#[doc(hidden)]
#[must_use]
pub fn ticket_addresses(listening: &[Multiaddr]) -> Vec<Multiaddr> {
    order_for_ticket(listening, &list(&[]))
}

fn order_for_ticket(listening: &[Multiaddr], all: &[LocalAddress]) -> Vec<Multiaddr> {
    let mut chosen: Vec<_> = listening.iter().filter(|address| !addresses::is_loopback(address)).cloned().collect();
    if chosen.is_empty() {
        return listening.to_vec();
    }
    let order = |own: &LocalAddress| (is_link_local(own.ip), own.ip.is_ipv6());
    let mut all: Vec<_> = all.iter().filter(|own| chosen.iter().any(|at| addresses::ip(at) == Some(own.ip))).collect();
    all.sort_by_key(|own| order(own));
    chosen.sort_by_key(|address| {
        let place = all.iter().position(|own| addresses::ip(address) == Some(own.ip))?;
        let round = all[..place].iter().filter(|own| own.index == all[place].index).count();
        Some((all[place].kind == InterfaceKind::Container, round, place))
    });
    chosen
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// Addresses from lines such as `eth0 10.0.0.1/24`, with `down` at the end if the cable is out.
    pub(crate) fn table(lines: &[&str]) -> Vec<LocalAddress> {
        let address = |line: &&str| {
            let words: Vec<_> = line.split([' ', '/']).collect();
            let first = lines.iter().position(|other| other.split(' ').next() == Some(words[0])).unwrap();
            LocalAddress {
                ip: words[1].parse().unwrap(),
                prefix_bits: words[2].parse().unwrap(),
                interface: words[0].to_owned(),
                index: first as u32 + 1,
                // With a suffix, so that this machine has no interface of the name.
                kind: InterfaceKind::of(&format!("{}-test", words[0]), false),
                is_running: words.len() == 3,
            }
        };
        lines.iter().map(address).collect()
    }

    #[test]
    fn a_ticket_has_one_address_of_each_useful_interface_first() {
        let all = table(&[
            "lo 127.0.0.1/8",
            "docker0 172.17.0.1/16",
            "br-1 172.18.0.1/16",
            "br-2 172.19.0.1/16",
            "veth1 fe80::9/64",
            "eth0 2001:db8::1/64",
            "eth0 2001:db8::2/64",
            "eth0 192.168.1.7/24",
            "eth0 fe80::1/64",
            "eth1 10.0.0.1/24 down",
            "wg0 10.8.0.1/32",
            "usb0 fe80::2/64",
        ]);
        let listening: Vec<_> = announced(&all).into_iter().map(|ip| addresses::of((ip, 1).into())).collect();
        let ordered = order_for_ticket(&listening, &all);
        let ips: Vec<_> = ordered.iter().map(|address| addresses::ip(address).unwrap().to_string()).collect();
        assert_eq!(ips.join(" "), "192.168.1.7 10.8.0.1 fe80::2 2001:db8::1 2001:db8::2 172.17.0.1 172.18.0.1");
        assert_eq!(order_for_ticket(&listening[..1], &all), listening[..1]);
    }

    #[test]
    fn without_a_list_only_addresses_of_this_device_remain() {
        let found = unlisted([ELSEWHERE[0], source(Ipv4Addr::LOCALHOST.into()).unwrap()].into_iter());
        assert_eq!(announced(&found).into_iter().filter(IpAddr::is_ipv4).collect::<Vec<_>>(), [Ipv4Addr::LOCALHOST]);
    }
}
