//! Maintains the hashes for digests incrementally, so that comparing costs nothing while nothing changes (rule 18).

use super::ReplicationState;
use super::replica_set::sharers;
use crate::core::LocalContext;
use crate::id::{DeviceId, TaskId};
use crate::invariant::{InvariantViolation, check};
use crate::member::MemberSet;
use crate::store::RecordStore;
use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::vec::Vec;

/// Buckets of a full digest; a digest with a single bucket only asks whether anything differs.
pub(super) const BUCKETS: usize = 256;

/// For each peer and bucket, the XOR of the hashes of shared records that have not changed for a while.
#[derive(Clone, Debug, Default)]
pub(crate) struct BucketSums {
    /// The hash of the members from which the replica sets were computed; with others, the sums are invalid.
    members: u64,
    by_peer: BTreeMap<DeviceId, Box<[u64; BUCKETS]>>,
}

/// A record's contribution to its bucket. Includes the task id, or records with the same fact keys would cancel each
/// other out.
fn mix(task: TaskId, hash: u64) -> u64 {
    let id = u128::from_le_bytes(task.0);
    let mut z = (id as u64 ^ ((id >> 64) as u64).rotate_left(23)).wrapping_mul(0x9e37_79b9_7f4a_7c15) ^ hash;
    z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    z ^ (z >> 31)
}

/// The bucket of a task.
pub(super) fn bucket(task: TaskId) -> usize {
    usize::from(task.0[15])
}

impl BucketSums {
    /// Adds all evicted records, or removes them.
    fn toggle_all_cold(&mut self, store: &RecordStore, members: &MemberSet, env: &LocalContext) {
        for (task, cold) in store.cold().iter() {
            let acceptors = store.cold().acceptors(cold);
            let sharers = sharers(env, members, task, acceptors);
            self.toggle(task, cold.hash, &sharers, env.me());
        }
    }

    fn toggle(&mut self, task: TaskId, hash: u64, sharers: &[DeviceId], me: DeviceId) {
        if sharers.contains(&me) {
            for device in sharers.iter().filter(|device| **device != me) {
                let buckets = self.by_peer.entry(*device).or_insert_with(|| Box::new([0; BUCKETS]));
                buckets[bucket(task)] ^= mix(task, hash);
            }
        }
    }
}

/// Keeps the sums in step with the records. Does not know what the records say.
pub(super) struct SumUpdater<'a> {
    pub(super) env: &'a LocalContext,
    pub(super) members: &'a MemberSet,
    pub(super) store: &'a mut RecordStore,
    pub(super) sums: &'a mut BucketSums,
}

impl ReplicationState {
    /// Checks the incremental sums against freshly computed ones.
    pub(crate) fn check_sums(
        &self,
        env: &LocalContext,
        members: &MemberSet,
        store: &RecordStore,
    ) -> Result<(), InvariantViolation> {
        let sums = &self.sums;
        if sums.members != members.hash() {
            return Ok(());
        }

        let mut fresh = BucketSums { members: sums.members, by_peer: BTreeMap::new() };
        for (task, entry) in store.entries().iter() {
            if let Some(hash) = entry.digested().hash() {
                fresh.toggle(*task, hash, &sharers(env, members, *task, entry.acceptors()), env.me());
            }
        }
        fresh.toggle_all_cold(store, members, env);

        let empty = Box::new([0; BUCKETS]);
        for device in sums.by_peer.keys().chain(fresh.by_peer.keys()) {
            check(sums.by_peer.get(device).unwrap_or(&empty) == fresh.by_peer.get(device).unwrap_or(&empty), || {
                format!("the sums shared with {device} are off")
            })?;
        }
        Ok(())
    }
}

impl SumUpdater<'_> {
    /// With other members the replica sets differ, and all sums will be computed again.
    fn are_valid(&self) -> bool {
        self.sums.members == self.members.hash()
    }

    /// Adds an evicted record to the sums, or removes it.
    pub(super) fn toggle_cold(&mut self, task: TaskId) {
        if self.are_valid()
            && let Some(cold) = self.store.cold().get(task)
        {
            let sharers = sharers(self.env, self.members, task, self.store.cold().acceptors(cold));
            self.sums.toggle(task, cold.hash, &sharers, self.env.me());
        }
    }

    /// Adds a record to the sums in its current state.
    pub(super) fn add(&mut self, task: TaskId) {
        self.remove(task);
        let Some(entry) = self.store.get(task) else { return };
        let hash = entry.record().hash();
        let sharers = sharers(self.env, self.members, task, entry.acceptors());
        if self.are_valid() {
            self.sums.toggle(task, hash, &sharers, self.env.me());
        }
        if let Some(entry) = self.store.get_mut(task) {
            entry.digested_mut().summed = Some((hash, sharers));
        }
    }

    /// Removes a record from the sums.
    pub(super) fn remove(&mut self, task: TaskId) {
        let are_valid = self.are_valid();
        if let Some(entry) = self.store.get_mut(task)
            && let Some((hash, sharers)) = entry.digested_mut().summed.take()
            && are_valid
        {
            self.sums.toggle(task, hash, &sharers, self.env.me());
        }
    }

    /// The sums of the records shared with a device. Recomputed from all records if the members have changed, which is
    /// rare.
    pub(super) fn buckets(&mut self, device: DeviceId) -> [u64; BUCKETS] {
        if !self.are_valid() {
            *self.sums = BucketSums { members: self.members.hash(), by_peer: BTreeMap::new() };
            let entries = self.store.entries().iter();
            let summed: Vec<_> =
                entries.filter(|(_, entry)| entry.digested().summed.is_some()).map(|(task, _)| *task).collect();
            for task in summed {
                if let Some(entry) = self.store.get_mut(task) {
                    entry.digested_mut().summed = None;
                }
                self.add(task);
            }
            self.sums.toggle_all_cold(self.store, self.members, self.env);
        }
        self.sums.by_peer.get(&device).map_or([0; BUCKETS], |buckets| **buckets)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::member::ClusterMember;
    use crate::task::TaskSpec;
    use crate::time::MonoTime;
    use alloc::sync::Arc;

    #[test]
    fn inserting_and_removing_leaves_nothing() {
        let (me, peer, other) = (DeviceId([1; 16]), DeviceId([2; 16]), DeviceId([3; 16]));
        let mut sums = BucketSums::default();
        sums.toggle(TaskId([7; 16]), 42, &[me, peer], me);
        sums.toggle(TaskId([8; 16]), 42, &[me, peer], me);
        sums.toggle(TaskId([9; 16]), 42, &[peer, other], me);
        assert_eq!(sums.by_peer.len(), 1, "what is not shared is not compared");
        assert_ne!(sums.by_peer[&peer][7], 0);
        assert_ne!(sums.by_peer[&peer][7], sums.by_peer[&peer][8], "equal facts of two tasks differ");
        sums.toggle(TaskId([7; 16]), 42, &[me, peer], me);
        assert_eq!(sums.by_peer[&peer][7], 0);
    }

    #[test]
    fn sums_follow_the_records_and_the_members() {
        let (me, peer, other, task) = (DeviceId([1; 16]), DeviceId([2; 16]), DeviceId([3; 16]), TaskId([7; 16]));
        let env = LocalContext::of_test(me, MonoTime(1));
        let mut members = MemberSet::default();
        let joins = |device| ClusterMember { device, version: 0, hosts_replicas: true, retired: false, revoked: false };
        members.merge(joins(me));
        members.merge(joins(peer));
        let (mut store, mut sums) = (RecordStore::new(me), BucketSums::default());
        store.add(task, Arc::new(TaskSpec::idempotent()), env.now());

        let mut summing = SumUpdater { env: &env, members: &members, store: &mut store, sums: &mut sums };
        summing.add(task);
        let with = summing.buckets(peer);
        assert_ne!(with[7], 0);
        summing.remove(task);
        assert_eq!(summing.buckets(peer), [0; BUCKETS]);
        summing.add(task);
        assert_eq!(summing.buckets(peer), with);

        members.merge(joins(other));
        let mut summing = SumUpdater { env: &env, members: &members, store: &mut store, sums: &mut sums };
        assert_eq!(summing.buckets(other), with, "a new member of the replica set compares the record, too");
    }
}
