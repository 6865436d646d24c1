//! Tests of the choice of a task's coordinator.

use super::*;
use crate::bytes::Bytes;
use crate::member::ClusterMember;
use crate::record::{MergeOutcome, SubmittedFact};
use crate::replication::ReplicationState;
use crate::store::RecordStore;
use crate::task::TaskSpec;
use alloc::sync::Arc;

#[test]
fn the_acceptor_coordinates_a_task_while_it_may_live() {
    let (me, acceptor, task) = (DeviceId([1; 16]), DeviceId([2; 16]), TaskId([7; 16]));
    let env = LocalContext::of_test(me, MonoTime(1));
    let peers_if = |revoked| {
        let mut peers = PeerSessions::new(me);
        for (device, revoked) in [(me, false), (acceptor, revoked)] {
            peers.restore_member(ClusterMember { device, version: 0, hosts_replicas: true, retired: false, revoked });
        }
        peers.restore_peers(&env, &mut ReplicationState::default());
        peers
    };
    let mut store = RecordStore::new(me);
    store.add(task, Arc::new(TaskSpec::idempotent()), env.now());
    let entry = store.get_mut(task).unwrap();
    let submitted = Fact::Submitted(SubmittedFact {
        by: acceptor,
        by_inc: env.inc(),
        number: 1,
        nonce: 0,
        wall_ms: 0,
        spec: Bytes::default(),
        payload: Bytes::default(),
    });
    let MergeOutcome::New(slot) = entry.merge(&submitted, env.now()) else { panic!("the record was empty") };
    entry.persisted(slot as u8, submitted.key().hash());

    let state = entry.record().resolve();
    let coordinator = |revoked, is_disk_healthy| peers_if(revoked).coordinator_of(task, entry, &state, is_disk_healthy);
    assert_eq!(coordinator(false, true), Some(acceptor));
    assert_eq!(coordinator(true, true), Some(me), "the record is on this device's disk");
    assert_eq!(coordinator(true, false), None, "which no longer works");
}
