//! This device's network interfaces: their kinds, and which of their addresses are worth announcing.
//!
//! Knows no peers. libp2p's own list is not used: it has neither interface names nor states, and for a point-to-point
//! link it reports the address of the far end.

use std::{
    cmp::Reverse,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, UdpSocket},
    path::Path,
};

use if_addrs::IfAddr;
use libp2p::Multiaddr;

use crate::discovery::addresses::{self, is_link_local};

pub(crate) mod changes;
pub(crate) mod routes;

/// Limit on the announced addresses of container bridges. A peer remembers few addresses, and a host may have dozens.
const CONTAINER_ADDRESSES_MAX: usize = 2;
/// These addresses are reserved for documentation, so only a default route leads to them.
const DEFAULT_ROUTE_PROBES: [IpAddr; 2] =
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
    /// A cable, or an interface of unknown kind.
    Wired,
}

impl InterfaceKind {
    /// Classifies an interface by its entry in Linux's `/sys`, or else by its name.
    fn detect(name: &str, is_point_to_point: bool) -> Self {
        let dir = Path::new("/sys/class/net").join(name);
        let is_named = |prefixes: &[&str]| prefixes.iter().any(|prefix| name.starts_with(prefix));
        // Only a port of a bridge has `brport`.
        let is_virtual_port = dir.join("brport").exists() && !dir.join("device").exists();
        if let Ok(ports) = dir.join("brif").read_dir() {
            // Only a bridge has `brif`, the list of its ports. It leads out of this host if a port is a physical device.
            let has_hardware = ports.flatten().any(|port| dir.with_file_name(port.file_name()).join("device").exists());
            if has_hardware { Self::Wired } else { Self::Container }
        } else if is_named(&CONTAINER_NAMES) || is_virtual_port {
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
    /// `defaults` are the source addresses of the default routes. An interface with such an address is no container
    /// bridge, whatever its name.
    fn from_interface(interface: &if_addrs::Interface, defaults: &[IpAddr]) -> Self {
        let prefix_bits = match &interface.addr {
            IfAddr::V4(address) => address.prefixlen,
            IfAddr::V6(address) => address.prefixlen,
        };
        let kind = match InterfaceKind::detect(&interface.name, interface.is_p2p()) {
            InterfaceKind::Container if defaults.contains(&interface.ip()) => InterfaceKind::Wired,
            kind => kind,
        };

        Self {
            ip: interface.ip(),
            prefix_bits,
            interface: interface.name.clone(),
            index: interface.index.unwrap_or_default(),
            kind,
            is_running: interface.is_oper_up(),
        }
    }

    /// Whether the address belongs to a working cable or Wi-Fi.
    pub(crate) fn is_in_lan(&self) -> bool {
        self.is_running && self.kind >= InterfaceKind::Wireless && !self.ip.is_loopback()
    }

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

/// Lists this device's addresses. The source addresses of the default routes come first, then the best interface kinds.
///
/// Android and some containers refuse to list interfaces. The result then holds the source addresses of the default
/// routes, and the `known` addresses that still exist.
pub(crate) fn list(known: &[IpAddr]) -> Vec<LocalAddress> {
    let defaults: Vec<_> = DEFAULT_ROUTE_PROBES.into_iter().filter_map(source).collect();
    let Ok(listed) = if_addrs::get_if_addrs() else { return bindable_addresses(defaults.iter().chain(known).copied()) };

    let mut all: Vec<_> = listed.iter().map(|interface| LocalAddress::from_interface(interface, &defaults)).collect();
    all.sort_by_key(|own| (!defaults.contains(&own.ip), Reverse(own.kind)));
    all
}

/// Returns the guesses and loopback addresses that belong to this device. Their interfaces and subnets are unknown.
fn bindable_addresses(guesses: impl Iterator<Item = IpAddr>) -> Vec<LocalAddress> {
    let mut all = Vec::<LocalAddress>::new();
    for ip in guesses.chain([Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()]) {
        // Only an address of this device can be bound.
        if all.iter().all(|own| own.ip != ip) && UdpSocket::bind((ip, 0)).is_ok() {
            let interface = String::new();
            let kind = InterfaceKind::Wired;
            // The prefix is longer than any address, so that `is_on_link` is never true.
            all.push(LocalAddress { ip, prefix_bits: u8::MAX, interface, index: 0, kind, is_running: true });
        }
    }
    all
}

/// The address from which this device would send to another. Connecting a UDP socket chooses it and sends nothing.
pub(crate) fn source(to: IpAddr) -> Option<IpAddr> {
    let any = if to.is_ipv4() { IpAddr::V4(Ipv4Addr::UNSPECIFIED) } else { IpAddr::V6(Ipv6Addr::UNSPECIFIED) };
    let socket = UdpSocket::bind((any, 0)).ok()?;
    // Any port would do; 9 is the discard service.
    socket.connect((to, 9)).ok()?;
    Some(socket.local_addr().ok()?.ip())
}

/// The addresses to announce to peers. An IPv6 link-local address is announced only if its interface has nothing but
/// link-local addresses.
pub(crate) fn announced(all: &[LocalAddress]) -> Vec<IpAddr> {
    let mut announced = Vec::new();
    let mut containers = 0;
    for own in all.iter().filter(|own| own.is_running) {
        let is_container = own.kind == InterfaceKind::Container;
        if own.ip.is_ipv6() && is_link_local(own.ip) && (is_container || has_routable_address(all, own.index)) {
            continue;
        }

        if is_container {
            containers += 1;
            if containers > CONTAINER_ADDRESSES_MAX {
                continue;
            }
        }
        announced.push(own.ip);
    }
    announced
}

/// Whether the interface has an address that is not link-local.
fn has_routable_address(all: &[LocalAddress], interface_index: u32) -> bool {
    all.iter().any(|own| own.index == interface_index && !is_link_local(own.ip))
}

/// The IPv4 addresses of this device in local networks, sorted. Addresses of VPNs and containers are left out.
#[must_use]
pub fn lan_addresses() -> Vec<Ipv4Addr> {
    let mut lan = Vec::new();
    for own in list(&[]) {
        if let IpAddr::V4(ip) = own.ip
            && own.is_in_lan()
        {
            lan.push(ip);
        }
    }
    lan.sort_unstable();
    lan
}

/// Orders a node's listen addresses for a ticket, which takes only the first few. Each interface gets one address
/// before any gets a second, and container bridges come last. Loopback addresses remain only if there are no others.
#[must_use]
pub fn ticket_addresses(listening: &[Multiaddr]) -> Vec<Multiaddr> {
    order_for_ticket(listening, &list(&[]))
}

/// Where an address stands in a ticket. The fields are compared in this order, and the smallest goes first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct TicketRank {
    is_container: bool,
    /// The number of better addresses on the same interface.
    better_on_interface: usize,
    /// The number of better addresses on all interfaces.
    better_overall: usize,
}

fn order_for_ticket(listening: &[Multiaddr], all: &[LocalAddress]) -> Vec<Multiaddr> {
    let mut chosen: Vec<_> = listening.iter().filter(|address| !addresses::is_loopback(address)).cloned().collect();
    if chosen.is_empty() {
        return listening.to_vec();
    }

    // The entries of `all` for the chosen addresses, best first: link-local ones last, and otherwise IPv4 before IPv6.
    let mut local: Vec<_> =
        all.iter().filter(|own| chosen.iter().any(|address| addresses::ip(address) == Some(own.ip))).collect();
    local.sort_by_key(|own| (is_link_local(own.ip), own.ip.is_ipv6()));

    // An address that no interface lists has the key `None`, and so comes first.
    chosen.sort_by_key(|address| {
        let position = local.iter().position(|own| addresses::ip(address) == Some(own.ip))?;
        let own = local[position];
        let better = &local[..position];
        Some(TicketRank {
            is_container: own.kind == InterfaceKind::Container,
            better_on_interface: better.iter().filter(|other| other.index == own.index).count(),
            better_overall: better.len(),
        })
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
                kind: InterfaceKind::detect(&format!("{}-test", words[0]), false),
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
        let listening: Vec<_> = announced(&all).into_iter().map(|ip| addresses::from_socket((ip, 1).into())).collect();
        let ordered = order_for_ticket(&listening, &all);
        let ips: Vec<_> = ordered.iter().map(|address| addresses::ip(address).unwrap().to_string()).collect();
        assert_eq!(ips.join(" "), "192.168.1.7 10.8.0.1 fe80::2 2001:db8::1 2001:db8::2 172.17.0.1 172.18.0.1");
        assert_eq!(order_for_ticket(&listening[..1], &all), listening[..1]);
    }

    #[test]
    fn without_a_list_only_addresses_of_this_device_remain() {
        let found =
            bindable_addresses([DEFAULT_ROUTE_PROBES[0], source(Ipv4Addr::LOCALHOST.into()).unwrap()].into_iter());
        assert_eq!(announced(&found).into_iter().filter(IpAddr::is_ipv4).collect::<Vec<_>>(), [Ipv4Addr::LOCALHOST]);
    }
}
