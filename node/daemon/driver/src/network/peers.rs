//! Maps network identities to devices, tracks connections, and saves the addresses and versions of members for the
//! next start.

use crate::network::hosts::MemberAddresses;
use rc_node_streams::network::device_id;
use rc_p2p::{Multiaddr, PeerId};
use rc_scheduler::{DeviceId, MonoTime};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Prefix of the names of the cells (named values on disk) with a member's addresses.
pub const PEER_CELL: &str = "peer/";
/// Prefix of the names of cells with a member's version.
pub const VERSION_CELL: &str = "version/";

/// Most addresses saved for one peer.
const ADDRESSES_MAX: usize = 8;
/// How long a device counts as refused. The network tries an outdated device once a minute.
const REFUSED_MS: u64 = 150_000;

/// The last connection of a device whose release is too old.
#[derive(Debug)]
struct RefusedConnection {
    address: Multiaddr,
    at: MonoTime,
}

impl RefusedConnection {
    fn is_recent(&self, now: MonoTime) -> bool {
        now.since(self.at).as_ms() < REFUSED_MS
    }
}

/// The members as the network knows them.
#[derive(Debug, Default)]
pub struct PeerDirectory {
    peer_ids: BTreeMap<DeviceId, PeerId>,
    /// The address of each open connection.
    links: BTreeMap<DeviceId, Multiaddr>,
    refused: BTreeMap<DeviceId, RefusedConnection>,
    addresses: BTreeMap<PeerId, BTreeSet<Multiaddr>>,
    versions: BTreeMap<DeviceId, String>,
    hosts: Arc<MemberAddresses>,
}

impl PeerDirectory {
    /// Starts with the saved addresses and versions.
    pub fn new(
        known: &[(PeerId, Vec<Multiaddr>)],
        versions: BTreeMap<DeviceId, String>,
        hosts: Arc<MemberAddresses>,
    ) -> Self {
        for address in known.iter().flat_map(|(_, list)| list) {
            hosts.note(address);
        }

        let peer_ids = known.iter().map(|(peer, _)| (device_id(peer), *peer)).collect();
        let addresses = known.iter().map(|(peer, list)| (*peer, list.iter().cloned().collect())).collect();
        Self { peer_ids, links: BTreeMap::new(), refused: BTreeMap::new(), addresses, versions, hosts }
    }

    /// Records a new connection, and returns the peer's device.
    pub(crate) fn up(&mut self, peer: PeerId, address: Multiaddr) -> DeviceId {
        let device = device_id(&peer);
        self.peer_ids.insert(device, peer);
        self.hosts.note(&address);
        self.links.insert(device, address);
        self.refused.remove(&device);
        device
    }

    /// Records the end of a connection, and returns the peer's device.
    pub(crate) fn down(&mut self, peer: &PeerId) -> DeviceId {
        let device = device_id(peer);
        self.links.remove(&device);
        device
    }

    /// Records that a device was refused because its release is too old.
    pub(crate) fn refuse(&mut self, device: DeviceId, address: Multiaddr, now: MonoTime) {
        self.hosts.note(&address);
        self.refused.retain(|_, refused| refused.is_recent(now));
        self.refused.insert(device, RefusedConnection { address, at: now });
    }

    /// The devices that were refused recently, members or not.
    pub(crate) fn refused(&self, now: MonoTime) -> impl Iterator<Item = DeviceId> {
        self.refused.iter().filter(move |(_, refused)| refused.is_recent(now)).map(|(device, _)| *device)
    }

    /// The address of a device that was refused recently.
    pub(crate) fn refused_at(&self, device: DeviceId, now: MonoTime) -> Option<&Multiaddr> {
        self.refused.get(&device).filter(|refused| refused.is_recent(now)).map(|refused| &refused.address)
    }

    /// The network identity of a device.
    pub(crate) fn name(&self, device: DeviceId) -> Option<PeerId> {
        self.peer_ids.get(&device).copied()
    }

    /// The network identities of all devices that this one has met.
    pub fn identities(&self) -> impl Iterator<Item = &PeerId> {
        self.peer_ids.values()
    }

    /// The address of a device's connection.
    pub(crate) fn address(&self, device: DeviceId) -> Option<&Multiaddr> {
        self.links.get(&device)
    }

    /// The version that a device ran when it was last connected.
    pub(crate) fn version(&self, device: DeviceId) -> Option<&String> {
        self.versions.get(&device)
    }

    /// Stores a peer's version. Returns the name and the value of the cell to save if it has changed.
    pub(crate) fn learn_version(&mut self, peer: &PeerId, version: String) -> Option<(String, String)> {
        let device = device_id(peer);
        let before = self.versions.insert(device, version.clone());
        (before.as_ref() != Some(&version)).then(|| (format!("{VERSION_CELL}{device}"), version))
    }

    /// Stores a peer's addresses. Returns the name and the value of the cell to save if they have changed.
    pub(crate) fn learn(&mut self, peer: PeerId, mut addresses: Vec<Multiaddr>) -> Option<(String, String)> {
        addresses.truncate(ADDRESSES_MAX);
        let set: BTreeSet<_> = addresses.iter().cloned().collect();
        // The order changes often and matters little, while every write wears flash storage.
        if set.is_empty() || self.addresses.get(&peer) == Some(&set) {
            return None;
        }

        self.peer_ids.insert(device_id(&peer), peer);
        for address in &addresses {
            self.hosts.note(address);
        }
        self.addresses.insert(peer, set);

        let lines: Vec<_> = addresses.iter().map(ToString::to_string).collect();
        Some((format!("{PEER_CELL}{peer}"), lines.join("\n")))
    }
}

/// Decodes the cell with a peer's addresses; `None` if it is invalid.
pub fn decode_peer(name: &str, value: &[u8]) -> Option<(PeerId, Vec<Multiaddr>)> {
    let peer = name.strip_prefix(PEER_CELL)?.parse().ok()?;
    Some((peer, decode_addresses(value)))
}

/// Decodes the cell with a version; `None` if it is invalid.
pub fn decode_version(name: &str, value: &[u8]) -> Option<(DeviceId, String)> {
    let device = name.strip_prefix(VERSION_CELL)?.parse().ok()?;
    let version = String::from_utf8(value.to_vec()).ok()?;
    Some((device, version))
}

/// Parses addresses, one per line, and skips invalid ones.
pub fn decode_addresses(value: &[u8]) -> Vec<Multiaddr> {
    let text = String::from_utf8_lossy(value);
    text.lines().filter_map(|line| line.parse().ok()).take(ADDRESSES_MAX).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changed_addresses_are_saved_and_read_back() {
        let peer = rc_p2p::identity::generate().public().to_peer_id();
        let list = |ports: &[u16]| -> Vec<Multiaddr> {
            ports.iter().map(|port| format!("/ip4/192.0.2.1/tcp/{port}").parse().unwrap()).collect()
        };
        let mut peers = PeerDirectory::default();
        let (name, value) = peers.learn(peer, list(&[1, 2])).unwrap();
        assert!(name.len() <= rc_node_store::storage::KEY_BYTES_MAX);
        assert_eq!(decode_peer(&name, value.as_bytes()), Some((peer, list(&[1, 2]))));
        assert_eq!(peers.learn(peer, list(&[2, 1])), None, "a different order is not a change");
        assert_eq!(peers.learn(peer, Vec::new()), None);
        assert!(peers.learn(peer, list(&[3])).is_some());
        assert_eq!(peers.name(device_id(&peer)), Some(peer));
        assert_eq!(decode_peer("peer/nonsense", b""), None);
    }
}
