//! Tests of the wait for dependencies on one device.

use super::*;
use crate::task::TaskSpec;
use alloc::sync::Arc;

#[test]
fn a_task_fails_if_nobody_has_a_record_of_its_dependency() {
    let (me, task, dep) = (DeviceId([1; 16]), TaskId([2; 16]), TaskId([3; 16]));
    let (env, peers, mut agenda) = (Environment::of_test(me, Mono(1)), Peers::new(me), Agenda::default());
    let (mut store, mut replication, mut awaits) = (Store::new(me), Replication::default(), Awaits::default());
    store.add(task, Arc::new(TaskSpec { after: [dep].into(), ..TaskSpec::default() }), env.now());
    awaits.start(&env, &mut store, &mut replication, &mut agenda, task);
    let duty = |awaits: &Awaits| awaits.duty(&env, store.get(task).unwrap());
    assert_eq!(duty(&awaits), Some(Duty::Await));
    awaits.ask_again(&env, &peers, &store, &mut replication, &mut agenda);
    assert!(agenda.is_due(task));
    assert!(matches!(duty(&awaits), Some(Duty::Settle(Verdict::Failed { class: ErrorClass::DependencyFailed, .. }))));
}

#[test]
fn a_task_is_evaluated_once_for_each_group_of_its_dependencies() {
    let (me, task) = (DeviceId([1; 16]), TaskId([0xff; 16]));
    let after: Vec<_> = (0..1_024u128).map(|n| TaskId(n.to_be_bytes())).collect();
    let env = Environment::of_test(me, Mono(1));
    let (mut store, mut replication, mut awaits) = (Store::new(me), Replication::default(), Awaits::default());
    store.add(task, Arc::new(TaskSpec { after: after.clone(), ..TaskSpec::default() }), env.now());
    awaits.start(&env, &mut store, &mut replication, &mut Agenda::default(), task);
    let mut evaluates = |dep: TaskId, end: End| {
        let mut agenda = Agenda::default();
        awaits.learn(dep, end, &mut agenda);
        agenda.is_due(task)
    };
    assert!(evaluates(after[0], End::Other(Status::Failed)), "a failure counts at once");
    let evaluations = after[1..].iter().filter(|dep| evaluates(**dep, End::Completed(Bytes::default()))).count();
    assert_eq!(evaluations, crate::task::DEPENDENCY_FACTS_MAX);
    assert!(evaluates(after[0], End::Completed(Bytes::default())), "it was retried");
    awaits.stop(&mut store, task);
    assert!(awaits.dependencies.is_empty() && awaits.unknown.is_empty());
}
