//! Decides which of the addresses reported for a peer are worth keeping.

use std::net::{IpAddr, SocketAddr};

use libp2p::{Multiaddr, multiaddr::Protocol};

/// Whether a peer's loopback addresses are kept. They are only useful if the peer runs on the same host.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Loopback {
    Allow,
    Reject,
}

/// The IP address and port of a plain TCP address.
pub(crate) fn to_socket(address: &Multiaddr) -> Option<SocketAddr> {
    let mut parts = address.iter();
    let ip = match parts.next()? {
        Protocol::Ip4(ip) => IpAddr::V4(ip),
        Protocol::Ip6(ip) => IpAddr::V6(ip),
        _ => return None,
    };
    let Some(Protocol::Tcp(port)) = parts.next() else {
        return None;
    };
    Some(SocketAddr::new(ip, port))
}

/// The plain TCP address of a socket.
pub(crate) fn from_socket(socket: SocketAddr) -> Multiaddr {
    Multiaddr::from(socket.ip()).with(Protocol::Tcp(socket.port()))
}

/// Whether the host is given by its name.
pub(crate) fn is_name(address: &Multiaddr) -> bool {
    matches!(address.iter().next(), Some(Protocol::Dns(_) | Protocol::Dns4(_) | Protocol::Dns6(_)))
}

pub(crate) fn is_link_local(ip: IpAddr) -> bool {
    match ip {
        IpAddr::V4(ip) => ip.is_link_local(),
        IpAddr::V6(ip) => ip.is_unicast_link_local(),
    }
}

/// The host part.
pub(crate) fn ip(address: &Multiaddr) -> Option<IpAddr> {
    to_socket(address).map(|socket| socket.ip())
}

pub(crate) fn is_loopback(address: &Multiaddr) -> bool {
    ip(address).is_some_and(|ip| ip.is_loopback())
}

/// Sort key for the addresses of one peer. The greatest is the most likely to work: any other address beats a
/// link-local one, and then IPv4 beats IPv6.
pub(crate) fn preference(address: &Multiaddr) -> impl Ord + use<> {
    ip(address).map(|ip| (!is_link_local(ip), ip.is_ipv4()))
}

/// The address without the peer's id, if it can be dialled.
pub(crate) fn usable(address: &Multiaddr, loopback: Loopback) -> Option<Multiaddr> {
    let socket = to_socket(address)?;
    let ip = socket.ip();
    let is_rejected_loopback = ip.is_loopback() && loopback == Loopback::Reject;
    if socket.port() == 0 || ip.is_unspecified() || ip.is_multicast() || is_rejected_loopback {
        return None;
    }

    let plain = crate::reachability::bootstrap::without_peer(address);
    let has_only_ip_and_port = plain.iter().count() == 2;
    has_only_ip_and_port.then_some(plain)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keeps_addresses_that_can_be_dialled() {
        let table = [
            ("/ip4/192.168.1.2/tcp/4001", true, true),
            ("/ip6/fd00::1/tcp/4001", true, true),
            ("/ip4/127.0.0.1/tcp/4001", false, true),
            ("/ip6/::1/tcp/4001", false, true),
            ("/ip4/0.0.0.0/tcp/4001", false, false),
            ("/ip4/10.0.0.1/tcp/0", false, false),
            ("/ip4/224.0.0.1/tcp/4001", false, false),
            ("/ip6/fe80::1/tcp/4001", true, true),
            ("/ip4/10.0.0.1/udp/4001", false, false),
            ("/dns4/example/tcp/4001", false, false),
            ("/ip4/10.0.0.1/tcp/4001/ws", false, false),
        ];
        for (text, elsewhere, here) in table {
            let address: Multiaddr = text.parse().unwrap();
            assert_eq!(usable(&address, Loopback::Reject).is_some(), elsewhere, "{text} from elsewhere");
            assert_eq!(usable(&address, Loopback::Allow).is_some(), here, "{text} from the same host");
        }
    }

    #[test]
    fn drops_the_peer_id() {
        let peer = libp2p::PeerId::random();
        let plain: Multiaddr = "/ip4/10.0.0.1/tcp/1".parse().unwrap();
        assert_eq!(usable(&plain.clone().with(Protocol::P2p(peer)), Loopback::Reject), Some(plain));
    }
}
