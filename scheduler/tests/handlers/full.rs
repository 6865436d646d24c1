//! Tests a device that has reached its limit of open tasks or whose disk accepts no writes.

use super::*;

fn full(limit: usize) -> Core {
    let mut core = Core::with(ME, SchedulerConfig { queue_max: limit, ..SchedulerConfig::default() });
    (0..limit).for_each(|_| drop(core.submit(echo())));
    core.persisted();
    core
}

fn batch(of: usize) -> SchedulerInput {
    let tasks = vec![NewTask::new(echo(), b"{}".as_slice().into()); of];
    SchedulerInput::Command { id: 1, command: UserCommand::Submit { tasks, disks: None } }
}

#[test]
fn a_full_queue_refuses_keeps_what_it_has_and_takes_again_when_there_is_room() {
    const LIMIT: usize = 100;
    let mut core = full(LIMIT);
    assert_eq!(core.core.view().tasks().count(), LIMIT);
    for _ in 0..3 {
        assert_eq!(core.submit(echo()), [format!("reply Refused(QueueFull {{ limit: {LIMIT} }})")]);
    }
    assert_eq!(core.core.view().tasks().count(), LIMIT, "nothing of what is refused is kept");
    let (task, epoch) = core.core.view().running().next().expect("one runs");
    core.does(SchedulerInput::Attempt { task, epoch, event: AttemptEvent::Ended(outcome(None)) });
    core.persisted();
    assert_eq!(core.does(batch(2)), [format!("reply Refused(QueueFull {{ limit: {LIMIT} }})")], "all or nothing");
    assert_eq!(core.submit(echo()), ["persist submitted"], "there is room for one");
    assert!(core.submit(echo())[0].contains("QueueFull"));
    core.persisted();
    // All accepted tasks end, one after the other.
    for _ in 0..LIMIT {
        let (task, epoch) = core.core.view().running().next().expect("the next one runs");
        core.does(SchedulerInput::Attempt { task, epoch, event: AttemptEvent::Ended(outcome(None)) });
        core.persisted();
    }
    assert_eq!(core.core.view().running().count(), 0);
    let ended = |task| core.core.view().record(task).is_some_and(|r| r.resolve().status() == Status::Completed);
    assert_eq!(core.core.view().tasks().filter(|task| ended(*task)).count(), LIMIT + 1);
    core.does(batch(LIMIT));
    assert_eq!(core.core.view().tasks().count(), 2 * LIMIT + 1, "what has ended takes no room");
}

#[test]
fn a_full_disk_refuses_submits() {
    let mut core = Core::new();
    core.does(SchedulerInput::Storage { healthy: false });
    assert_eq!(core.submit(echo()), ["reply Refused(Storage)"]);
}

#[test]
fn a_disk_that_fills_up_refuses_what_it_has_not_stored() {
    let mut core = Core::with_peer();
    core.does(batch(3));
    let refused = core.does(SchedulerInput::Storage { healthy: false });
    assert!(refused.contains(&"reply Refused(Storage)".to_owned()), "{refused:?}");
    assert!(refused.contains(&"persist drop, drop, drop".to_owned()), "{refused:?}");
    assert_eq!(core.core.view().kept_tasks(), 0);
    core.does(SchedulerInput::Storage { healthy: true });
    let written = core.persisted();
    assert!(!written.iter().any(|line| line.contains("submitted")), "{written:?}");
    assert_eq!(core.core.view().kept_tasks(), 0);
}

#[test]
fn nobody_waits_for_a_peer_whose_disk_is_full() {
    let mut core = Core::with_peer();
    core.beats(false);
    core.submit(echo());
    let stored = core.persisted();
    assert!(stored.contains(&"reply accepted on 1".to_owned()), "{stored:?}");
    let (task, epoch) = core.core.view().running().next().expect("it runs");
    core.does(SchedulerInput::Attempt { task, epoch, event: AttemptEvent::Ended(outcome(None)) });
    assert_eq!(core.persisted()[0], "persist committed");
    core.persisted();
    assert_eq!(core.status(), Status::Completed);
}

#[test]
fn a_device_with_a_full_disk_lists_no_states_that_others_know_better() {
    let mut core = Core::with_peer();
    let (task, facts) = lease_to_me(INC);
    core.says(PeerMessage::Facts(FactsFrame { frame: FIRST, first: FIRST, facts }));
    core.persisted();
    let open = 1 << Status::Assigned as u16 | 1 << Status::Running as u16;
    assert!(lists(&mut core, open, task));
    core.does(SchedulerInput::Storage { healthy: false });
    assert!(!lists(&mut core, open, task), "the peer has it, too");
    assert!(lists(&mut core, 0, task), "the newest facts of all devices count");
    core.beats(false);
    assert!(lists(&mut core, open, task), "nobody knows better");
}

/// Whether the device lists a task when the peer asks for those in some states.
fn lists(core: &mut Core, which: u16, task: TaskId) -> bool {
    let message = PeerMessage::Query(RecordQuery { id: 1, about: QuerySubject::List(10, which) });
    let reply =
        core.effects(SchedulerInput::Message { from: device(PEER), message }).into_iter().find_map(
            |effect| match effect {
                Effect::Send { message: PeerMessage::Reply(reply), .. } => Some(reply),
                _ => None,
            },
        );
    reply.expect("an answer").facts.iter().any(|(listed, _)| *listed == task)
}
