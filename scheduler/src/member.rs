//! The members of the cluster: a grow-only map that every device holds. Replica sets are computed from it, so it does
//! not depend on which devices are online.

use crate::id::DeviceId;
use alloc::collections::BTreeMap;
use serde::{Deserialize, Serialize};

/// A member. Merging takes the larger of each field: joining, retiring and revoking are never undone.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ClusterMember {
    /// The device.
    #[serde(rename = "d")]
    pub device: DeviceId,
    /// Grows each time the device changes `hosts_replicas` for itself.
    #[serde(rename = "v", default)]
    pub version: u32,
    /// It stores replicas of other devices' tasks.
    #[serde(rename = "k")]
    pub hosts_replicas: bool,
    /// It has left for good.
    #[serde(rename = "r", default)]
    pub retired: bool,
    /// It was removed by another member.
    #[serde(rename = "x", default)]
    pub revoked: bool,
}

/// The rights of a device in a certified cluster, whatever it says of itself.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct MemberRights {
    /// It may submit tasks.
    pub submits: bool,
    /// It may run tasks.
    pub runs: bool,
}

impl MemberRights {
    /// All of them.
    pub const ALL: Self = Self { submits: true, runs: true };
}

/// The members, by device.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct MemberSet {
    map: BTreeMap<DeviceId, ClusterMember>,
    hash: u64,
    /// In a certified cluster, the devices that belong to it; `retired` and `revoked` count for nothing there, because any
    /// device may claim them of any other.
    certified: Option<BTreeMap<DeviceId, MemberRights>>,
    certified_hash: u64,
}

/// Most members a cluster may have; more are ignored.
pub const MEMBERS_MAX: usize = 4_096;

impl ClusterMember {
    /// Whether it has left or was removed.
    const fn has_left(&self) -> bool {
        self.retired || self.revoked
    }
}

impl MemberSet {
    /// Merges an entry from elsewhere; returns the merged entry if anything changed.
    pub fn merge(&mut self, other: ClusterMember) -> Option<ClusterMember> {
        let full = self.map.len() >= MEMBERS_MAX;
        let merged = match self.map.get(&other.device) {
            None if full => return None,
            None => other,
            Some(mine) => {
                let newer = if (other.version, other.hosts_replicas) > (mine.version, mine.hosts_replicas) {
                    &other
                } else {
                    mine
                };
                ClusterMember {
                    retired: mine.retired || other.retired,
                    revoked: mine.revoked || other.revoked,
                    ..*newer
                }
            }
        };

        if self.map.get(&other.device) == Some(&merged) {
            return None;
        }

        // Updated per member: hashing the whole map with every change would be slow in a large cluster.
        self.hash ^= hash(&merged);
        if let Some(old) = self.map.insert(other.device, merged) {
            self.hash ^= hash(&old);
        }
        Some(merged)
    }

    /// Replaces the devices that belong to a certified cluster; returns whether that changes anything.
    pub fn certify(&mut self, devices: BTreeMap<DeviceId, MemberRights>) -> bool {
        if self.certified.as_ref() == Some(&devices) {
            return false;
        }
        let mut hasher = blake3::Hasher::new();
        for (device, rights) in &devices {
            hasher.update(&device.0).update(&[u8::from(rights.submits), u8::from(rights.runs)]);
        }
        self.certified_hash = short(&hasher);
        self.certified = Some(devices);
        true
    }

    /// Whether a device has left the cluster or was removed from it.
    #[must_use]
    pub fn has_left(&self, device: DeviceId) -> bool {
        match &self.certified {
            Some(devices) => !devices.contains_key(&device),
            None => self.get(device).is_some_and(ClusterMember::has_left),
        }
    }

    /// Whether the hellos of a device are ignored.
    #[must_use]
    pub fn is_refused(&self, device: DeviceId) -> bool {
        match &self.certified {
            Some(devices) => !devices.contains_key(&device),
            None => self.map.get(&device).is_some_and(|member| member.revoked),
        }
    }

    /// Whether the cluster is certified, and so can have guests.
    #[must_use]
    pub const fn is_certified(&self) -> bool {
        self.certified.is_some()
    }

    /// Whether the cluster is certified, and the device does not belong to it.
    #[must_use]
    pub fn is_shut_out(&self, device: DeviceId) -> bool {
        self.certified.as_ref().is_some_and(|devices| !devices.contains_key(&device))
    }

    /// Whether tasks that a device accepted count. Those of a device that has left do: it had the right before.
    #[must_use]
    pub fn may_submit(&self, device: DeviceId) -> bool {
        self.certified.as_ref().and_then(|devices| devices.get(&device)).is_none_or(|rights| rights.submits)
    }

    /// Whether a device may run tasks.
    #[must_use]
    pub fn may_run(&self, device: DeviceId) -> bool {
        self.certified.as_ref().is_none_or(|devices| devices.get(&device).is_some_and(|rights| rights.runs))
    }

    /// Whether a device may store and coordinate the tasks of others.
    #[must_use]
    pub fn may_serve(&self, device: DeviceId) -> bool {
        self.certified.as_ref().is_none_or(|devices| devices.get(&device) == Some(&MemberRights::ALL))
    }

    /// A hash of the map and of the certified devices, equal if these are.
    #[must_use]
    pub const fn hash(&self) -> u64 {
        self.hash ^ self.certified_hash
    }

    /// All members, in order of id.
    pub fn iter(&self) -> impl Iterator<Item = &ClusterMember> {
        self.map.values()
    }

    /// The entry of `device`.
    #[must_use]
    pub fn get(&self, device: DeviceId) -> Option<&ClusterMember> {
        self.map.get(&device)
    }

    /// Members that have neither left nor been removed.
    pub fn present(&self) -> impl Iterator<Item = DeviceId> + '_ {
        self.map.keys().copied().filter(|device| !self.has_left(*device))
    }

    /// Members that store replicas of other devices' tasks.
    pub fn replica_hosts(&self) -> impl Iterator<Item = DeviceId> + '_ {
        let hosts = self.map.values().filter(|member| member.hosts_replicas).map(|member| member.device);
        hosts.filter(|device| !self.has_left(*device) && self.may_serve(*device))
    }
}

fn hash(member: &ClusterMember) -> u64 {
    let mut hasher = blake3::Hasher::new();
    hasher.update(&member.device.0);
    hasher.update(&member.version.to_le_bytes());
    hasher.update(&[u8::from(member.hosts_replicas), u8::from(member.retired), u8::from(member.revoked)]);
    short(&hasher)
}

fn short(hasher: &blake3::Hasher) -> u64 {
    let mut short = [0; 8];
    short.copy_from_slice(&hasher.finalize().as_bytes()[..8]);
    u64::from_le_bytes(short)
}
