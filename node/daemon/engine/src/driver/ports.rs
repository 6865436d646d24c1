//! Remembers chosen free ports, because other devices save this device's address, and the addresses that they saved.

use rc_p2p::{Multiaddr, multiaddr::Protocol};
use std::collections::BTreeMap;
use std::net::IpAddr;

/// Cell: the chosen ports as JSON, by configured address.
pub(crate) const PORTS_CELL: &str = "ports";
/// Prefix of the cell's keys that are addresses which this device had when it last met a member.
const USED: &str = "used ";

/// The configured listen addresses, and the free ports chosen for them.
#[derive(Debug, Clone, Default)]
pub(crate) struct ListenPorts {
    asked: Vec<Multiaddr>,
    chosen: BTreeMap<String, u16>,
}

impl ListenPorts {
    /// `cell` holds the saved ports, if there are any.
    pub(crate) fn new(asked: Vec<Multiaddr>, cell: Option<Vec<u8>>) -> Self {
        let chosen = cell.and_then(|bytes| serde_json::from_slice(&bytes).ok()).unwrap_or_default();
        Self { asked, chosen }
    }

    /// The configured addresses, using the saved ports where any free port is allowed.
    pub(crate) fn remembered(&self) -> Vec<Multiaddr> {
        let with_port = |address: &Multiaddr| match self.chosen.get(&address.to_string()) {
            Some(port) if is_open(address) => {
                let same = |part| if matches!(part, Protocol::Tcp(0)) { Protocol::Tcp(*port) } else { part };
                address.iter().map(same).collect()
            }
            _ => address.clone(),
        };
        self.asked.iter().map(with_port).collect()
    }

    /// The addresses of [`Self::met_member`].
    pub(crate) fn used(&self) -> Vec<Multiaddr> {
        self.chosen.keys().filter_map(|key| key.strip_prefix(USED)?.parse().ok()).collect()
    }

    /// Records the IPv4 addresses, which DHCP may give to a member later. Returns the cell to save if it has changed.
    pub(crate) fn met_member(&mut self, listening: &[Multiaddr]) -> Option<Vec<u8>> {
        let before = self.chosen.clone();
        self.chosen.retain(|key, _| !key.starts_with(USED));
        let leased = |address| parts(address).filter(|(ip, _)| ip.is_ipv4() && !ip.is_loopback());
        self.chosen.extend(listening.iter().filter_map(|at| Some((format!("{USED}{at}"), leased(at)?.1))));
        serde_json::to_vec(&self.chosen).ok().filter(|_| self.chosen != before)
    }

    /// Records where the node listens. Returns the cell to save if it has changed.
    pub(crate) fn learn(&mut self, listening: &Multiaddr) -> Option<Vec<u8>> {
        let (ip, port) = parts(listening)?;
        let matches = |asked: &&Multiaddr| {
            is_open(asked)
                && parts(asked)
                    .is_some_and(|(want, _)| want == ip || (want.is_unspecified() && want.is_ipv4() == ip.is_ipv4()))
        };
        let key = self.asked.iter().find(matches)?.to_string();
        if self.chosen.insert(key, port) == Some(port) {
            return None;
        }
        serde_json::to_vec(&self.chosen).ok()
    }
}

/// Whether the address asks for any free port.
fn is_open(address: &Multiaddr) -> bool {
    parts(address).is_some_and(|(_, port)| port == 0)
}

fn parts(address: &Multiaddr) -> Option<(IpAddr, u16)> {
    let mut parts = address.iter();
    let ip = match parts.next()? {
        Protocol::Ip4(ip) => IpAddr::V4(ip),
        Protocol::Ip6(ip) => IpAddr::V6(ip),
        _ => return None,
    };
    match parts.next()? {
        Protocol::Tcp(port) => Some((ip, port)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list(texts: &[&str]) -> Vec<Multiaddr> {
        texts.iter().map(|text| text.parse().unwrap()).collect()
    }

    #[test]
    fn a_chosen_free_port_is_used_again() {
        let asked = list(&["/ip4/0.0.0.0/tcp/0", "/ip6/::/tcp/0", "/ip4/127.0.0.1/tcp/4001"]);
        let mut ports = ListenPorts::new(asked.clone(), None);
        assert_eq!(ports.remembered(), asked);
        let cell = ports.learn(&"/ip4/192.0.2.7/tcp/5001".parse().unwrap()).unwrap();
        assert_eq!(ports.learn(&"/ip4/127.0.0.1/tcp/5001".parse().unwrap()), None);
        assert_eq!(
            ListenPorts::new(asked, Some(cell)).remembered(),
            list(&["/ip4/0.0.0.0/tcp/5001", "/ip6/::/tcp/0", "/ip4/127.0.0.1/tcp/4001"])
        );
    }
}
