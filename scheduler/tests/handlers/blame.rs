//! Tests that a device that lost a task gets it again only if its process did not die with it, or if no other device
//! can run it.

use super::*;

const SLEPT: Incarnation = Incarnation { boots: 1, wakes: 1 };
const STARTED_AGAIN: Incarnation = Incarnation { boots: 2, wakes: 0 };

/// Connects the peer with this incarnation; it has free slots and grants credits.
pub(crate) fn is_there(core: &mut Core, incarnation: Incarnation) {
    let hello =
        SessionHello { incarnation, protocol: 1, members_hash: 0, declared_dead: None, known: Some(INC), reply: true };
    core.says(PeerMessage::Hello(hello));
    let (can_coordinate, take, synced) = (true, true, true);
    core.says(PeerMessage::Beat(Heartbeat {
        incarnation,
        number: 1,
        echo: 1,
        reply: true,
        can_coordinate,
        take,
        synced,
        held: 0,
        held_hash: 0,
    }));
    let capacity = Capacity { max_concurrent_tasks: 4, task_types: ["echo".to_owned()].into(), ..Capacity::default() };
    let record = DeviceRecord { device: device(PEER), incarnation, sequence: 1, capacity, ..DeviceRecord::default() };
    core.says(PeerMessage::Record(Box::new(record)));
    for _ in 0..8 {
        core.now.mono = core.now.mono + TimeSpan::from_ms(100);
        core.does(SchedulerInput::Tick);
        core.persisted();
        core.says(PeerMessage::Grant(CreditGrant { limit: 4 }));
    }
}

/// A task that was leased to the peer because another task runs in this device's only slot.
pub(crate) fn leased_away(core: &mut Core) -> (TaskId, LeasedFact) {
    core.submit(echo());
    core.persisted();
    let (busy, _) = core.core.view().running().next().expect("it runs here");
    is_there(core, INC);
    core.submit(echo());
    core.persisted();
    is_there(core, INC);
    let task = core.core.view().tasks().find(|task| *task != busy).expect("the other one");
    let lease = *core.core.view().record(task).and_then(|record| record.resolve().lease).expect("it was leased");
    assert_eq!((lease.to, lease.to_inc), (device(PEER), INC));
    (task, lease)
}

/// The incarnations of the peer to which a task was leased, while this device's only slot is taken. `ends` is how the
/// first one gave the task back.
fn lives_that_had_it(next: Incarnation, ends: Option<ReleaseReason>) -> Vec<Incarnation> {
    let mut core = Core::with(ME, SchedulerConfig { isolated: TimeSpan::from_secs(60), ..SchedulerConfig::default() });
    core.meets_peer();
    let (task, first) = leased_away(&mut core);
    let leases = |core: &Core| -> Vec<LeasedFact> {
        let record = core.core.view().record(task).expect("it is kept");
        record.facts().filter_map(|fact| if let Fact::Leased(lease) = fact { Some(*lease) } else { None }).collect()
    };
    assert_eq!(leases(&core), [first], "it was leased once");
    if let Some(why) = ends {
        let back = ClosedFact { epoch: first.epoch, by: device(PEER), by_inc: INC, close: LeaseEnd::Released(why) };
        // The peer stops accepting tasks before it can get the task again.
        let capacity = Capacity { blocked: [Blocked::Draining].into(), ..Capacity::default() };
        let record =
            DeviceRecord { device: device(PEER), incarnation: INC, sequence: 9, capacity, ..DeviceRecord::default() };
        core.says(PeerMessage::Record(Box::new(record)));
        core.says(PeerMessage::Facts(FactsFrame { frame: 1, first: 1, facts: vec![(task, Fact::Closed(back))] }));
    }
    is_there(&mut core, next);
    leases(&core).iter().map(|lease| lease.to_inc).collect()
}

#[test]
fn a_device_that_died_with_a_task_does_not_get_it_while_another_fits() {
    assert_eq!(lives_that_had_it(STARTED_AGAIN, None), [INC]);
    assert_eq!(lives_that_had_it(STARTED_AGAIN, Some(ReleaseReason::Died)), [INC]);
}

#[test]
fn a_device_that_was_suspended_or_shut_down_gets_the_task_again() {
    assert_eq!(lives_that_had_it(SLEPT, None), [INC, SLEPT]);
    assert_eq!(lives_that_had_it(STARTED_AGAIN, Some(ReleaseReason::Drained)), [INC, STARTED_AGAIN]);
}
