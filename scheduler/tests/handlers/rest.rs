//! Tests ended tasks: their records leave memory and are read from disk when they are requested.

use super::*;

/// A task that has ended and left memory, with the facts that are on disk.
fn rested(core: &mut Core) -> (TaskId, Vec<Fact>) {
    core.submit(echo());
    core.persisted();
    let (task, epoch) = core.core.view().running().next().expect("it runs");
    core.does(SchedulerInput::Attempt { task, epoch, event: AttemptEvent::Ended(outcome(None)) });
    core.persisted();
    core.persisted();
    let facts = core.core.view().record(task).expect("it is kept").facts().cloned().collect();
    for _ in 0..2 {
        core.now.mono = core.now.mono + TimeSpan::from_ms(2_900);
        core.does(SchedulerInput::Tick);
    }
    assert!(core.core.view().record(task).is_none(), "it has left memory");
    assert!(core.core.view().keeps(task));
    assert_eq!(core.core.view().status(task), Some(Status::Completed));
    (task, facts)
}

#[test]
fn ended_tasks_leave_memory_and_are_read_on_request() {
    let mut core = Core::new();
    let (task, facts) = rested(&mut core);
    assert_eq!(core.does(SchedulerInput::Command { id: 2, command: UserCommand::Read(task) }), ["load"]);
    let found = core.does(SchedulerInput::Loaded { task, facts: facts.clone() });
    assert!(found.len() == 1 && found[0].starts_with("reply Found"), "{found:?}");
    assert!(core.core.view().record(task).is_none(), "a look does not bring it back");
    assert_eq!(
        core.does(SchedulerInput::Command { id: 3, command: UserCommand::List { limit: 10, which: vec![] } }),
        ["load"]
    );
    let listed = core.does(SchedulerInput::Loaded { task, facts });
    assert!(listed.len() == 1 && listed[0].starts_with("reply Tasks"), "{listed:?}");
}

#[test]
fn a_list_has_the_newest_tasks_or_the_newest_with_a_status() {
    let mut core = Core::new();
    rested(&mut core);
    core.now.wall_ms += 1_000;
    // Its id does not contain the time of its submission.
    core.submit(TaskSpec { idempotency_key: Some("k".into()), ..echo() });
    core.persisted();
    let (keyed, _) = core.core.view().running().next().expect("it runs");
    let mut list = |which| core.does(SchedulerInput::Command { id: 9, command: UserCommand::List { limit: 1, which } });
    for which in [vec![], vec![Status::Assigned, Status::Running]] {
        let listed = list(which);
        assert!(listed.len() == 1 && listed[0].contains(&format!("{keyed:?}")), "{listed:?}");
    }
    assert_eq!(list(vec![Status::Completed]), ["load"], "the older one");
    assert!(list(vec![Status::Failed])[0].contains("tasks: []"));
}

#[test]
fn a_disk_that_does_not_answer_makes_nothing_unknown_look_absent() {
    let mut core = Core::new();
    let (task, _) = rested(&mut core);
    core.does(SchedulerInput::Command { id: 2, command: UserCommand::Read(task) });
    core.now.mono = core.now.mono + TimeSpan::from_secs(2);
    let late = core.does(SchedulerInput::Tick);
    assert!(late.len() == 1 && late[0].starts_with("reply Unknown"), "{late:?}");
}

#[test]
fn a_late_fact_is_acknowledged_when_it_is_in_its_record_and_on_disk() {
    let mut core = Core::new();
    let (task, facts) = rested(&mut core);
    core.does(SchedulerInput::PeerUp(device(PEER)));
    let hello = SessionHello {
        incarnation: INC,
        protocol: 1,
        members_hash: 0,
        declared_dead: None,
        known: Some(INC),
        reply: false,
    };
    core.says(PeerMessage::Hello(hello));
    core.persisted();
    let late = vec![(task, Fact::CancelAsked(CancelAsked { by: device(PEER), round: 0 }))];
    let effects = core.says(PeerMessage::Facts(FactsFrame { frame: 1, first: 1, facts: late }));
    assert_eq!(effects, ["load"]);
    assert_eq!(core.persisted(), [""; 0], "it is not in its record yet");
    let effects = core.does(SchedulerInput::Loaded { task, facts });
    assert_eq!(effects[0], "persist cancel");
    assert!(!effects.contains(&"send stored".to_owned()), "{effects:?}");
    assert!(core.persisted().contains(&"send stored".to_owned()));
    assert_eq!(core.status(), Status::Completed);
}

#[test]
fn an_annotation_is_saved_with_an_evicted_record() {
    let mut core = Core::new();
    let (task, facts) = rested(&mut core);
    let of_kind = |kind| Fact::Unknown { kind, body: [0].as_slice().into() };
    let cancel = Fact::CancelAsked(CancelAsked { by: device(ME), round: 0 });
    let ignored = [(task, cancel), (task, of_kind(7)), (task, of_kind(9)), (TaskId([9; 16]), of_kind(128))];
    core.core.annotate(core.now, ignored);
    assert!(core.drain().is_empty());
    core.core.annotate(core.now, [(task, of_kind(128))]);
    assert!(matches!(core.drain()[..], [Effect::Load { .. }]));
    assert!(!core.core.view().is_saved(task), "it waits for the record");
    core.does(SchedulerInput::Loaded { task, facts });
    assert!(!core.core.view().is_saved(task), "it waits for the disk");
    core.persisted();
    assert!(core.core.view().is_saved(task));
    assert!(core.core.view().record(task).expect("it is in memory").facts().any(|fact| *fact == of_kind(128)));
    assert_eq!(core.status(), Status::Completed);
}

#[test]
fn a_record_that_the_disk_has_lost_is_reported_as_not_found() {
    let mut core = Core::new();
    let (task, facts) = rested(&mut core);
    core.does(SchedulerInput::Command { id: 2, command: UserCommand::Read(task) });
    let reply = core.does(SchedulerInput::Loaded { task, facts: facts[..2].to_vec() });
    assert_eq!(reply, ["reply NotFound"]);
    assert_eq!(core.core.view().kept_tasks(), 0);
    assert_eq!(core.core.view().counters().lost_records, 1);
}
