//! Chooses the replica that should answer a connection first, by its device's speed and its open connections.
//!
//! A desktop that is 16 times faster than a Pi answers 16 connections in the time that the Pi needs for one. So it gets them
//! all until 15 are open, and the Pi gets the next.

use std::collections::BTreeMap;
use std::sync::Arc;

use rc_scheduler::DeviceId;

/// A replica that takes connections.
#[derive(Clone, Copy, Debug)]
pub struct ListedReplica {
    /// Its device.
    pub device: DeviceId,
    /// The speed class of its device, in thousandths of an ordinary one.
    pub speed_permille: u32,
    /// Its program has to start first.
    pub is_idle: bool,
}

/// A service, and the device of one of its replicas.
pub(crate) type ReplicaKey = (Arc<str>, DeviceId);

#[derive(Clone, Copy, Default)]
struct ReplicaConnections {
    open: u64,
    /// The number of the last one among all connections of this device.
    last: u64,
}

/// The connections of this device to each replica.
#[derive(Default)]
pub(crate) struct ReplicaLoads {
    by_replica: BTreeMap<ReplicaKey, ReplicaConnections>,
    count: u64,
}

impl ReplicaLoads {
    fn of(&self, service: &Arc<str>, replica: &ListedReplica) -> ReplicaConnections {
        self.by_replica.get(&(Arc::clone(service), replica.device)).copied().unwrap_or_default()
    }

    /// Counts a connection to the replica that should answer first. Equal ones take turns.
    pub(crate) fn open(&mut self, service: &Arc<str>, listed: &[ListedReplica]) -> Option<ReplicaKey> {
        // A start may take minutes, so no program is woken while another one has nothing to do.
        let has_unused = listed.iter().any(|replica| !replica.is_idle && self.of(service, replica).open == 0);
        let rank = |replica: &&ListedReplica| {
            let ReplicaConnections { open, last } = self.of(service, replica);
            let answer_time = ((open + 1) << 32) / u64::from(replica.speed_permille.max(1));
            (has_unused && replica.is_idle, answer_time, replica.is_idle, last)
        };
        let key = (Arc::clone(service), listed.iter().min_by_key(rank)?.device);

        self.count += 1;
        let connections = self.by_replica.entry(key.clone()).or_default();
        connections.open += 1;
        connections.last = self.count;
        Some(key)
    }

    pub(crate) fn close(&mut self, key: &ReplicaKey) {
        self.by_replica.entry(key.clone()).and_modify(|connections| connections.open -= 1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn replica(id: u8, speed_permille: u32) -> ListedReplica {
        ListedReplica { device: DeviceId([id; 16]), speed_permille, is_idle: false }
    }

    /// The ids of the replicas that get so many connections, each of which ends before the next one.
    fn one_by_one(loads: &mut ReplicaLoads, listed: &[ListedReplica], count: usize) -> Vec<u8> {
        let connect = |_| {
            let key = loads.open(&"web".into(), listed).unwrap();
            loads.close(&key);
            key.1.0[0]
        };
        (0..count).map(connect).collect()
    }

    #[test]
    fn of_equal_replicas_those_with_the_fewest_connections_take_turns() {
        let listed = [1, 2, 3].map(|id| replica(id, 1_000));
        let mut loads = ReplicaLoads::default();

        assert_eq!(loads.open(&"web".into(), &listed).unwrap().1, listed[0].device);
        assert_eq!(one_by_one(&mut loads, &listed, 4), [2, 3, 2, 3]);
    }

    #[test]
    fn a_slow_replica_gets_connections_only_under_load() {
        let listed = [replica(1, 250), replica(2, 1_000)];
        let mut loads = ReplicaLoads::default();
        assert_eq!(one_by_one(&mut loads, &listed, 3), [2, 2, 2]);

        let at_once = Vec::from_iter((0..10).map(|_| loads.open(&"web".into(), &listed).unwrap().1.0[0]));
        assert_eq!(at_once, [2, 2, 2, 1, 2, 2, 2, 2, 1, 2]);
    }

    #[test]
    fn the_fastest_program_is_woken_unless_one_is_awake_and_unused() {
        let asleep = |id, speed| ListedReplica { is_idle: true, ..replica(id, speed) };
        let mut loads = ReplicaLoads::default();

        assert_eq!(one_by_one(&mut loads, &[asleep(1, 250), asleep(2, 4_000)], 2), [2, 2]);
        assert_eq!(one_by_one(&mut loads, &[replica(1, 250), asleep(2, 4_000)], 2), [1, 1]);
    }
}
