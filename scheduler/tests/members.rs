//! Merging the lists of members, and their rights.

use rc_scheduler::*;

fn member(n: u8) -> ClusterMember {
    ClusterMember { device: DeviceId([n; 16]), version: 0, hosts_replicas: true, retired: false, revoked: false }
}

#[test]
fn merging_is_idempotent_and_never_forgets_a_departure() {
    let mut members = MemberSet::default();
    assert!(members.merge(member(1)).is_some());
    assert!(members.merge(member(1)).is_none());
    let before = members.hash();
    assert!(members.merge(ClusterMember { retired: true, ..member(1) }).is_some());
    assert_ne!(before, members.hash());
    assert!(members.merge(member(1)).is_none());
    assert_eq!(members.present().count(), 0);
}

#[test]
fn in_a_certified_cluster_no_device_removes_another() {
    let mut members = MemberSet::default();
    assert!((1..=3).all(|n| members.merge(member(n)).is_some()));
    let before = members.hash();
    assert!(members.certify([1, 2].map(|n| (DeviceId([n; 16]), MemberRights::ALL)).into()));
    assert_ne!(members.hash(), before);
    members.merge(ClusterMember { revoked: true, retired: true, ..member(2) });
    assert_eq!(members.present().collect::<Vec<_>>(), [DeviceId([1; 16]), DeviceId([2; 16])]);
    assert!(members.is_refused(DeviceId([3; 16])) && !members.is_refused(DeviceId([2; 16])));
}

#[test]
fn only_devices_with_both_rights_store_tasks_of_others() {
    let mut members = MemberSet::default();
    assert!((1..=3).all(|n| members.merge(member(n)).is_some()));
    let device = |n| DeviceId([n; 16]);
    let rights = |submits, runs| MemberRights { submits, runs };
    members.certify(
        [(device(1), MemberRights::ALL), (device(2), MemberRights::ALL), (device(3), MemberRights::ALL)].into(),
    );
    let before = members.hash();
    members.certify(
        [(device(1), MemberRights::ALL), (device(2), rights(true, false)), (device(3), rights(false, true))].into(),
    );
    assert_ne!(members.hash(), before, "the replica sets differ");
    assert_eq!(members.replica_hosts().collect::<Vec<_>>(), [device(1)]);
    assert_eq!([1, 2, 3, 4].map(|n| members.may_run(device(n))), [true, false, true, false]);
    assert_eq!([1, 2, 3, 4].map(|n| members.may_submit(device(n))), [true, true, false, true]);
}

#[test]
fn order_of_merging_does_not_matter() {
    let entries = [
        member(1),
        ClusterMember { version: 1, hosts_replicas: false, ..member(1) },
        ClusterMember { revoked: true, ..member(2) },
        member(2),
    ];
    let mut forward = MemberSet::default();
    let mut backward = MemberSet::default();
    for entry in entries {
        forward.merge(entry);
    }
    for entry in entries.into_iter().rev() {
        backward.merge(entry);
    }
    assert_eq!(forward, backward);
}
