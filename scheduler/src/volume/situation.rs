//! The cluster as the rules for one volume see it from one device.

use super::ledger::VolumeSnapshot;
use crate::id::DeviceId;
use crate::schedule::SETTLE_MS;
use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec::Vec;

/// Whether a device takes work, and why not.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub enum DeviceCondition {
    /// It does.
    #[default]
    Working,
    /// Its owner has paused it, or a rule of the owner has.
    Blocked,
    /// It is drained. Other devices also see this of one that stops.
    Draining,
    /// It leaves the cluster.
    Leaving,
    /// This device's node stops.
    Stopping,
    /// Its disk does not work.
    Failing,
}

/// A device that may store volumes.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct VolumePeer {
    /// The device.
    pub device: DeviceId,
    /// For how long it has been online, since this device started or woke; `None` if it is not.
    pub online_ms: Option<u64>,
    /// Ledgers were exchanged with it in that time.
    pub is_asked: bool,
    /// It meets the requirements of the volume's command.
    pub could_run: bool,
    /// Services leave no room for that command.
    pub is_full: bool,
    /// Its score for that command.
    pub score: u32,
    /// It has a battery, so its owner may carry it away.
    pub travels: bool,
    /// Its architecture.
    pub arch: String,
    /// See [`DeviceCondition`].
    pub condition: DeviceCondition,
}

impl VolumePeer {
    /// Whether it stores the snapshots of others while it is online.
    #[must_use]
    pub const fn takes_copies(&self) -> bool {
        !matches!(self.condition, DeviceCondition::Leaving | DeviceCondition::Failing)
    }
}

/// The kind of command that uses a volume.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum VolumeUser {
    /// One that ends by itself.
    Task,
    /// The replica of a service, with its revision and a hash of its command.
    Replica(u64, u64),
}

/// The inputs of the rules, besides the state of the volume.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct VolumeSituation {
    /// This device, which is online since it started or woke.
    pub me: VolumePeer,
    /// The other members that may store volumes.
    pub peers: Vec<VolumePeer>,
    /// The command that has the volume here.
    pub user: Option<VolumeUser>,
    /// A hash of this device's addresses.
    pub network: u64,
    /// The time, in milliseconds since 1970.
    pub wall_ms: u64,
}

impl VolumeSituation {
    pub(super) fn online(&self) -> impl Iterator<Item = &VolumePeer> {
        self.peers.iter().filter(|peer| peer.online_ms.is_some())
    }

    pub(super) fn offline(&self) -> impl Iterator<Item = DeviceId> {
        self.peers.iter().filter(|peer| peer.online_ms.is_none()).map(|peer| peer.device)
    }

    /// This device, or another one that is online.
    pub(super) fn reachable(&self, device: DeviceId) -> Option<&VolumePeer> {
        self.online().chain([&self.me]).find(|peer| peer.device == device)
    }

    /// Whether this device or an online one has a snapshot.
    pub(super) fn can_fetch(&self, snapshot: &VolumeSnapshot) -> bool {
        snapshot.holders().any(|holder| self.reachable(holder).is_some())
    }

    pub(super) fn awake_ms(&self) -> u64 {
        self.me.online_ms.unwrap_or(0)
    }

    /// The other devices that have been online for this long.
    pub(super) fn company(&self, for_ms: u64) -> BTreeSet<DeviceId> {
        self.online().filter(|peer| peer.online_ms >= Some(for_ms)).map(|peer| peer.device).collect()
    }

    /// Whether this device has learned what the others did while it was away, as far as it can.
    pub(super) fn is_informed(&self) -> bool {
        let has_listened = self.peers.is_empty() || self.online().next().is_some() || self.awake_ms() >= SETTLE_MS;
        has_listened && self.online().all(|peer| peer.is_asked)
    }
}
