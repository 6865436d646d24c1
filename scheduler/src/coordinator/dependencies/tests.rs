//! Tests of the wait for dependencies on one device.

use super::*;
use crate::task::TaskSpec;
use alloc::sync::Arc;

#[test]
fn a_task_fails_if_nobody_has_a_record_of_its_dependency() {
    let (me, task, dep) = (DeviceId([1; 16]), TaskId([2; 16]), TaskId([3; 16]));
    let (env, peers, mut agenda) =
        (LocalContext::of_test(me, MonoTime(1)), PeerSessions::new(me), PendingWork::default());
    let (mut store, mut replication, mut awaits) =
        (RecordStore::new(me), ReplicationState::default(), DependencyTracker::default());
    store.add(task, Arc::new(TaskSpec { after: [dep].into(), ..TaskSpec::idempotent() }), env.now());
    awaits.start(&env, &mut store, &mut replication, &mut agenda, task);
    let next_action = |awaits: &DependencyTracker| awaits.next_action(&env, store.get(task).unwrap());
    assert_eq!(next_action(&awaits), Some(NextAction::Await));
    awaits.ask_again(&env, &peers, &store, &mut replication, &mut agenda);
    assert!(agenda.is_due(task));
    assert!(matches!(
        next_action(&awaits),
        Some(NextAction::Settle(TaskVerdict::Failed { class: ErrorClass::DependencyFailed, .. }))
    ));
}

#[test]
fn a_task_is_evaluated_once_for_each_group_of_its_dependencies() {
    let (me, task) = (DeviceId([1; 16]), TaskId([0xff; 16]));
    let after: Vec<_> = (0..1_024u128).map(|n| TaskId(n.to_be_bytes())).collect();
    let env = LocalContext::of_test(me, MonoTime(1));
    let (mut store, mut replication, mut awaits) =
        (RecordStore::new(me), ReplicationState::default(), DependencyTracker::default());
    store.add(task, Arc::new(TaskSpec { after: after.clone(), ..TaskSpec::idempotent() }), env.now());
    awaits.start(&env, &mut store, &mut replication, &mut PendingWork::default(), task);
    let mut evaluates = |dep: TaskId, end: DependencyOutcome| {
        let mut agenda = PendingWork::default();
        awaits.learn(dep, end, &mut agenda);
        agenda.is_due(task)
    };
    assert!(evaluates(after[0], DependencyOutcome::Other(Status::Failed)), "a failure counts at once");
    let evaluations =
        after[1..].iter().filter(|dep| evaluates(**dep, DependencyOutcome::Completed(Bytes::default()))).count();
    assert_eq!(evaluations, crate::task::DEPENDENCY_FACTS_MAX);
    assert!(evaluates(after[0], DependencyOutcome::Completed(Bytes::default())), "it was retried");
    awaits.stop(&mut store, task);
    assert!(awaits.dependencies.is_empty() && awaits.unknown.is_empty());
}
