//! Computes replica sets: a function of the members, not of which are online, so that one closed lid moves no data
//! (rule 13).

use super::RecordReplicator;
use crate::core::LocalContext;
use crate::id::{DeviceId, FewDevices, TaskId};
use crate::member::MemberSet;
use crate::retention::is_hold;
use crate::session::{PeerSession, PeerSessions};
use crate::store::RecordEntry;
use alloc::vec::Vec;
use smallvec::SmallVec;

/// A device's rank for a task in rendezvous (highest random weight) hashing; the highest comes first.
#[must_use]
pub(crate) fn rendezvous(device: DeviceId, task: TaskId) -> (u64, DeviceId) {
    let fold = |id: [u8; 16]| {
        let id = u128::from_le_bytes(id);
        (id as u64) ^ ((id >> 64) as u64).rotate_left(29)
    };
    let mut z = fold(device.0) ^ fold(task.0).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    z = (z ^ (z >> 32)).wrapping_mul(0xd6e8_feb8_6659_fd93);
    z = (z ^ (z >> 32)).wrapping_mul(0xd6e8_feb8_6659_fd93);
    (z ^ (z >> 32), device)
}

/// The first `size` of `devices` in rendezvous order.
pub(crate) fn first(devices: impl Iterator<Item = DeviceId>, task: TaskId, size: usize) -> FewDevices {
    // Selecting three of a thousand devices is cheaper than sorting all of them.
    let mut best = SmallVec::<_, 4>::new();
    for ranked in devices.map(|device| rendezvous(device, task)) {
        if best.len() < size || best.last().is_some_and(|last| ranked > *last) {
            let at = best.partition_point(|other| *other > ranked);
            best.insert(at, ranked);
            best.truncate(size);
        }
    }
    best.into_iter().map(|(_, device)| device).collect()
}

/// The devices that compare a task's record with each other: its replica set and its acceptors.
pub(super) fn sharers(
    env: &LocalContext,
    members: &MemberSet,
    task: TaskId,
    acceptors: impl Iterator<Item = DeviceId>,
) -> Vec<DeviceId> {
    let mut sharers = first(members.replica_hosts(), task, env.config().replica_set_size);
    acceptors.for_each(|device| add(&mut sharers, device));
    sharers.into_vec()
}

impl RecordReplicator<'_> {
    /// The devices that compare a task's record with each other.
    pub(super) fn sharers(&self, task: TaskId, acceptors: impl Iterator<Item = DeviceId>) -> Vec<DeviceId> {
        sharers(self.env, self.peers.members(), task, acceptors)
    }

    /// Recomputes a task's replica set if the members have changed.
    pub(crate) fn refresh_replica_set(&mut self, task: TaskId) {
        let hash = self.peers.members().hash();
        let size = self.env.config().replica_set_size;
        let Some(entry) = self.store.get_mut(task) else { return };
        entry.refresh_replica_set(hash, || first(self.peers.members().replica_hosts(), task, size));
    }
}

/// The other devices to which this one pushes facts of a task that they have not stored (rule 14).
pub(crate) fn push_targets(env: &LocalContext, peers: &PeerSessions, task: TaskId, entry: &RecordEntry) -> FewDevices {
    let mut targets = FewDevices::from(entry.replica_set());
    entry.acceptors().for_each(|device| add(&mut targets, device));
    // Any device with a replica may come to coordinate the task, and must then know what is known here.
    entry.replicas().expected().for_each(|device| add(&mut targets, device));
    let state = entry.record().resolve();
    if is_hold(entry.spec()) && state.settled.is_none() {
        // Any of them may store a task that the hold retains.
        let hosts = peers.members().replica_hosts().filter(|device| is_here(env, peers, *device));
        hosts.for_each(|device| add(&mut targets, device));
    }
    for lease in state.lease.into_iter().chain(state.copy) {
        add(&mut targets, lease.to);
        add(&mut targets, lease.by);
    }
    if !targets.iter().all(|device| is_here(env, peers, *device)) {
        add_stand_ins(env, peers, task, entry, &mut targets);
    }
    targets.retain(|device| *device != env.me());
    targets
}

/// Adds replicas in reserve and relays for the targets that are not here.
fn add_stand_ins(
    env: &LocalContext,
    peers: &PeerSessions,
    task: TaskId,
    entry: &RecordEntry,
    targets: &mut FewDevices,
) {
    let state = entry.record().resolve();
    // While no other online device has a replica, even a short absence is too long.
    let single = !entry.replicas().devices().any(|device| is_here(env, peers, device));
    let there = |device: DeviceId| if single { is_here(env, peers, device) } else { in_reserve(env, peers, device) };
    if state.committed.is_none() && !entry.replica_set().iter().all(|device| there(*device)) {
        let live = peers.members().replica_hosts().filter(|device| there(*device));
        first(live, task, 2).into_iter().for_each(|device| add(targets, device));
    }
    let relays: FewDevices = targets.iter().filter_map(|device| peers.relay_to(*device)).collect();
    relays.into_iter().for_each(|relay| add(targets, relay));
}

fn add(devices: &mut FewDevices, device: DeviceId) {
    if !devices.contains(&device) {
        devices.push(device);
    }
}

/// Whether a device can store a record now.
fn is_here(env: &LocalContext, peers: &PeerSessions, device: DeviceId) -> bool {
    device == env.me() || peers.get(device).is_some_and(|peer| peer.is_up() && !peer.stores_nothing())
}

/// Whether a device counts as available when replicas in reserve are chosen: a short absence moves no data.
fn in_reserve(env: &LocalContext, peers: &PeerSessions, device: DeviceId) -> bool {
    let is_near = |peer: &PeerSession| peer.is_live() || env.now().since(peer.heard()) < env.config().reserve_after;
    device == env.me() || peers.get(device).is_some_and(|peer| is_near(peer) && !peer.stores_nothing())
}
