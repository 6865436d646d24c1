//! Remembers the free ports that the node has chosen. Other devices save this device's address, so it listens on the same
//! ports after a restart. Also remembers its own former addresses, at which the network looks for members, too.

use rc_p2p::{Multiaddr, multiaddr::Protocol};
use std::collections::BTreeMap;
use std::net::IpAddr;

/// The name of the cell (a named value on disk) with the chosen ports as JSON, by configured address.
pub const PORTS_CELL: &str = "ports";
/// Key prefix in that cell for the addresses that this device had when it last met a member.
const USED_PREFIX: &str = "used ";

/// The configured listen addresses, and the free ports chosen for them.
#[derive(Debug, Clone, Default)]
pub struct ListenPorts {
    configured: Vec<Multiaddr>,
    /// The content of the cell, which stores two tables in one JSON object:
    /// - A configured address is the key of the port that was chosen for it.
    /// - A key that begins with [`USED_PREFIX`] records a former address of this device. Its value is never read.
    saved: BTreeMap<String, u16>,
}

impl ListenPorts {
    /// `cell` holds the saved ports, if there are any.
    pub fn new(configured: Vec<Multiaddr>, cell: Option<Vec<u8>>) -> Self {
        let saved = cell.and_then(|bytes| serde_json::from_slice(&bytes).ok()).unwrap_or_default();
        Self { configured, saved }
    }

    /// The configured addresses, using the saved ports where any free port is allowed.
    pub fn remembered(&self) -> Vec<Multiaddr> {
        self.configured.iter().map(|address| self.with_saved_port(address)).collect()
    }

    fn with_saved_port(&self, address: &Multiaddr) -> Multiaddr {
        match self.saved.get(&address.to_string()) {
            Some(port) if wants_free_port(address) => address
                .iter()
                .map(|part| if matches!(part, Protocol::Tcp(0)) { Protocol::Tcp(*port) } else { part })
                .collect(),
            _ => address.clone(),
        }
    }

    /// The addresses that [`Self::met_member`] has recorded.
    pub fn used(&self) -> Vec<Multiaddr> {
        self.saved.keys().filter_map(|key| key.strip_prefix(USED_PREFIX)?.parse().ok()).collect()
    }

    /// Records this device's own IPv4 addresses when it meets a member. DHCP may later give one of them to a member,
    /// which can then be found there. Returns the cell to save if it has changed.
    pub(crate) fn met_member(&mut self, listening: &[Multiaddr]) -> Option<Vec<u8>> {
        let before = self.saved.clone();
        self.saved.retain(|key, _| !key.starts_with(USED_PREFIX));
        for address in listening {
            if let Some((ip, port)) = ip_and_port(address)
                && ip.is_ipv4()
                && !ip.is_loopback()
            {
                self.saved.insert(format!("{USED_PREFIX}{address}"), port);
            }
        }

        if self.saved == before {
            return None;
        }
        serde_json::to_vec(&self.saved).ok()
    }

    /// Records where the node listens. Returns the cell to save if it has changed.
    pub(crate) fn learn(&mut self, listening: &Multiaddr) -> Option<Vec<u8>> {
        let (ip, port) = ip_and_port(listening)?;
        let key = self.configured.iter().find(|address| wants_free_port(address) && covers(address, ip))?.to_string();
        if self.saved.insert(key, port) == Some(port) {
            return None;
        }
        serde_json::to_vec(&self.saved).ok()
    }
}

/// Whether the address asks for any free port.
fn wants_free_port(address: &Multiaddr) -> bool {
    ip_and_port(address).is_some_and(|(_, port)| port == 0)
}

/// Whether a configured address makes the node listen on `ip`.
fn covers(configured: &Multiaddr, ip: IpAddr) -> bool {
    let Some((wanted, _)) = ip_and_port(configured) else { return false };
    wanted == ip || (wanted.is_unspecified() && wanted.is_ipv4() == ip.is_ipv4())
}

fn ip_and_port(address: &Multiaddr) -> Option<(IpAddr, u16)> {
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
