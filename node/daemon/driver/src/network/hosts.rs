//! Addresses of the cluster's devices, which `http_request` must not access.

use rc_node_base::locks::unpoisoned;
use rc_p2p::Multiaddr;
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::RwLock;

/// Limit on the stored addresses; further ones are ignored. A home network has a few dozen.
const HOSTS_MAX: usize = 4096;

/// Addresses of members. They are kept until the node stops, because a member that left may come back.
#[derive(Debug, Default)]
pub struct MemberAddresses(RwLock<BTreeSet<IpAddr>>);

impl MemberAddresses {
    /// Stores the address of a member.
    pub(crate) fn note(&self, address: &Multiaddr) {
        let Some(address) = ip(address) else { return };
        let mut hosts = unpoisoned(self.0.write());
        if hosts.len() < HOSTS_MAX {
            hosts.insert(address);
        }
    }

    /// Returns whether a member was seen at this address.
    pub fn contains(&self, address: IpAddr) -> bool {
        unpoisoned(self.0.read()).contains(&address)
    }
}

/// The IP address at the start of a multiaddr.
fn ip(address: &Multiaddr) -> Option<IpAddr> {
    let text = address.to_string();
    let mut parts = text.split('/').skip(1);
    let family = parts.next()?;
    let value = parts.next()?;
    if matches!(family, "ip4" | "ip6") { value.parse().ok() } else { None }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_of_members_are_recognised() {
        let hosts = MemberAddresses::default();
        for address in ["/ip4/192.0.2.7/tcp/1", "/ip6/2001:db8::7/udp/1/quic-v1", "/dns4/example.org/tcp/1"] {
            hosts.note(&address.parse().unwrap());
        }
        assert!(hosts.contains("192.0.2.7".parse().unwrap()) && hosts.contains("2001:db8::7".parse().unwrap()));
        assert!(!hosts.contains("192.0.2.8".parse().unwrap()));
    }
}
