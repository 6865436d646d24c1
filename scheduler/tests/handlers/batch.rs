//! Tests reports of a batch: from this device alone, with the answer of another one, and when another one does not
//! answer.

use super::*;

const BATCH: BatchId = BatchId([6; 16]);

fn of_batch(count: u32) -> Vec<NewTask> {
    let task = |index| {
        let spec = TaskSpec { batch: Some(BatchPlace { batch: BATCH, index, of: count }), ..echo() };
        NewTask::new(spec, format!("{{\"n\":{index}}}").into_bytes().into())
    };
    (0..count).map(task).collect()
}

impl Core {
    fn submit_batch(&mut self, count: u32) -> Vec<TaskId> {
        let submit = UserCommand::Submit { tasks: of_batch(count), disks: Some(1) };
        let mut effects = self.effects(SchedulerInput::Command { id: 1, command: submit });
        effects.extend(self.effects(SchedulerInput::Persisted { upto: u64::MAX }));
        let accepted = effects.into_iter().find_map(|effect| match effect {
            Effect::Reply { id: 1, reply: CommandReply::Accepted { tasks, .. } } => Some(tasks),
            _ => None,
        });
        accepted.expect("it is accepted")
    }

    fn ask(&mut self, command: UserCommand) -> Vec<Effect> {
        self.effects(SchedulerInput::Command { id: 2, command })
    }
}

fn reply(effects: &[Effect]) -> Option<&CommandReply> {
    effects.iter().find_map(|effect| match effect {
        Effect::Reply { id: 2, reply } => Some(reply),
        _ => None,
    })
}

fn question(effects: &[Effect]) -> &RecordQuery {
    let query = effects.iter().find_map(|effect| match effect {
        Effect::Send { message: PeerMessage::Query(query), .. } => Some(query),
        _ => None,
    });
    query.expect("the other is asked")
}

#[test]
fn one_device_reports_each_task_and_lists_those_asked_for() {
    let mut it = Core::new();
    let tasks = it.submit_batch(3);
    // One of the tasks runs in the only slot.
    let effects = it.ask(UserCommand::Batch { batch: BATCH, which: vec![Status::Pending] });
    let Some(CommandReply::Batch { found, silent }) = reply(&effects) else { panic!("{effects:?}") };
    let at = found.statuses.iter().position(|status| *status == Some(Status::Assigned)).expect("one of them");
    assert_eq!(found.statuses.iter().filter(|status| **status == Some(Status::Pending)).count(), 2);
    let waiting = |(index, _): &(usize, TaskId)| *index == 0 || *index != at;
    let named: Vec<_> =
        tasks.iter().copied().enumerate().filter(waiting).map(|(index, task)| (index as u32, task)).collect();
    assert_eq!((&found.tasks, &silent[..]), (&named, &[][..]));
    let effects = it.ask(UserCommand::Batch { batch: BATCH, which: vec![Status::Failed] });
    let Some(CommandReply::Batch { found, .. }) = reply(&effects) else { panic!("{effects:?}") };
    assert_eq!(found.tasks, [(0, tasks[0])], "the first is always named");
    let effects = it.ask(UserCommand::Batches { limit: 5 });
    assert_eq!(
        reply(&effects),
        Some(&CommandReply::Batches { batches: vec![(BATCH, 3)], silent: vec![], more: false })
    );
    let effects = it.ask(UserCommand::Batch { batch: BatchId([7; 16]), which: vec![] });
    assert_eq!(reply(&effects), Some(&CommandReply::NotFound));
}

#[test]
fn a_position_outside_the_batch_is_refused_and_nothing_is_accepted() {
    let mut it = Core::new();
    let mut tasks = of_batch(2);
    tasks[1].spec.batch = Some(BatchPlace { batch: BATCH, index: 2, of: 2 });
    let effects = it.ask(UserCommand::Submit { tasks, disks: None });
    let Some(CommandReply::Refused(CommandRefusal::Spec { index: 1, error: SpecError::BatchPlace(_) })) =
        reply(&effects)
    else {
        panic!("{effects:?}")
    };
    assert_eq!(it.core.view().kept_tasks(), 0);
}

#[test]
fn a_later_round_or_step_known_to_a_peer_counts() {
    let mut it = Core::with_peer();
    let tasks = it.submit_batch(2);
    let effects = it.ask(UserCommand::Batch { batch: BATCH, which: vec![Status::Completed, Status::Failed] });
    assert_eq!(reply(&effects), None, "the other has not answered");
    let query = question(&effects).clone();
    assert!(matches!(query.about, QuerySubject::Batch(BATCH, _)));
    let other = TaskId([9; 16]);
    let status_bytes = [u8::from(Status::Completed) + 1, 0, u8::from(Status::Failed) + 1].as_slice().into();
    let told =
        BatchReply { id: query.id, status_bytes, tasks: vec![(0, tasks[0]), (2, other)], ..BatchReply::default() };
    let effects = it.effects(SchedulerInput::Message { from: device(PEER), message: PeerMessage::BatchReply(told) });
    let Some(CommandReply::Batch { found, silent }) = reply(&effects) else { panic!("{effects:?}") };
    let [first, Some(second), last] = found.statuses[..] else { panic!("{found:?}") };
    assert_eq!((first, last), (Some(Status::Completed), Some(Status::Failed)));
    assert!(!second.is_terminal(), "of this one the other knows nothing");
    assert_eq!((&found.tasks[..], &silent[..]), (&[(0, tasks[0]), (2, other)][..], &[][..]));
}

#[test]
fn a_silent_device_is_named_and_the_rest_is_reported() {
    let mut it = Core::with_peer();
    it.submit_batch(2);
    it.ask(UserCommand::Batch { batch: BATCH, which: vec![] });
    let unknown = it.ask(UserCommand::Batch { batch: BatchId([7; 16]), which: vec![] });
    assert_eq!(reply(&unknown), None);
    it.now.mono = it.now.mono + SchedulerConfig::default().ack_timeout;
    let effects = it.effects(SchedulerInput::Tick);
    let replies: Vec<_> = effects.iter().filter(|effect| matches!(effect, Effect::Reply { id: 2, .. })).collect();
    assert_eq!(replies.len(), 2, "{effects:?}");
    let Effect::Reply { reply: CommandReply::Batch { silent, .. }, .. } = replies[0] else { panic!("{effects:?}") };
    assert_eq!(silent, &[device(PEER)]);
    let Effect::Reply { reply: CommandReply::Unknown(silent), .. } = replies[1] else { panic!("{effects:?}") };
    assert_eq!(silent, &[device(PEER)]);
}

#[test]
fn a_peer_is_told_what_this_device_knows() {
    let mut it = Core::with_peer();
    let tasks = it.submit_batch(2);
    let query = PeerMessage::Query(RecordQuery { id: 9, about: QuerySubject::Batch(BATCH, 0) });
    let effects = it.effects(SchedulerInput::Message { from: device(PEER), message: query });
    let told = effects.iter().find_map(|effect| match effect {
        Effect::Send { message: PeerMessage::BatchReply(reply), .. } => Some(reply),
        _ => None,
    });
    let told = told.expect("an answer");
    assert_eq!((told.id, told.status_bytes.len(), &told.tasks[..]), (9, 2, &[(0, tasks[0])][..]));
}

#[test]
fn an_ended_task_is_reported_with_its_round() {
    let mut it = Core::new();
    let task = it.submit_batch(1)[0];
    let fails = |it: &mut Core| {
        let (running, epoch) = it.core.view().running().next().expect("it runs");
        it.does(SchedulerInput::Attempt {
            task: running,
            epoch,
            event: AttemptEvent::Ended(outcome(Some(ErrorClass::Task))),
        });
        it.starts_within(1)
    };
    assert_eq!(fails(&mut it), 0);
    assert_eq!(it.status(), Status::Failed);
    it.ask(UserCommand::Reopen(task));
    it.persisted();
    let effects = it.ask(UserCommand::Batch { batch: BATCH, which: vec![] });
    let Some(CommandReply::Batch { found, .. }) = reply(&effects) else { panic!("{effects:?}") };
    assert_eq!((&found.rounds[..], &found.tasks[..]), (&[1][..], &[(0, task)][..]));
    assert_eq!(fails(&mut it), 0);
    it.starts_within(60);
    assert_eq!((it.core.view().evicted_tasks(), it.core.view().tasks().count()), (1, 0), "it rests");
    it.meets_peer();
    let query = PeerMessage::Query(RecordQuery { id: 9, about: QuerySubject::Batch(BATCH, 0) });
    let effects = it.effects(SchedulerInput::Message { from: device(PEER), message: query });
    let told = effects.iter().find_map(|effect| match effect {
        Effect::Send { message: PeerMessage::BatchReply(reply), .. } => Some(reply.status_bytes.to_vec()),
        _ => None,
    });
    assert_eq!(told, Some(vec![1 << 4 | (u8::from(Status::Failed) + 1)]), "the second time, as others have it");
}

#[test]
fn the_last_retried_task_is_always_named() {
    let mut it = Core::with_peer();
    let tasks = it.submit_batch(4);
    let effects = it.ask(UserCommand::Batch { batch: BATCH, which: vec![] });
    let query = question(&effects).clone();
    let status_byte = |round: u8, status| round << 4 | (u8::from(status) + 1);
    let status_bytes = [
        status_byte(1, Status::Completed),
        status_byte(0, Status::Completed),
        status_byte(2, Status::Completed),
        status_byte(2, Status::Failed),
    ];
    let named = [0, 2].map(|place| (place, tasks[place as usize]));
    let told = BatchReply {
        id: query.id,
        status_bytes: status_bytes.as_slice().into(),
        tasks: named.to_vec(),
        ..BatchReply::default()
    };
    let effects = it.effects(SchedulerInput::Message { from: device(PEER), message: PeerMessage::BatchReply(told) });
    let Some(CommandReply::Batch { found, .. }) = reply(&effects) else { panic!("{effects:?}") };
    assert_eq!((&found.rounds[..], &found.tasks[..]), (&[1, 0, 2, 2][..], &named[..]));
}

#[test]
fn the_newest_batch_is_the_same_after_a_restart() {
    let mut it = Core::new();
    assert_eq!(it.core.view().newest_batch(), None);
    it.submit_batch(2);
    // The id of a batch with a key does not contain the time of its submission.
    let later = BatchId([0; 16]);
    let spec = TaskSpec { batch: Some(BatchPlace { batch: later, index: 0, of: 1 }), ..echo() };
    it.submit(spec);
    it.submit(echo());
    assert_eq!(it.core.view().newest_batch(), Some(later));
    let view = it.core.view();
    let facts =
        |task| view.record(task).into_iter().flat_map(move |record| record.facts().map(move |f| (task, f.clone())));
    let facts = view.tasks().flat_map(facts).collect();
    let durable = DurableState { incarnation: Incarnation { boots: 2, wakes: 0 }, facts, ..DurableState::default() };
    let next =
        Scheduler::restore(device(ME), SchedulerConfig::default(), [8; 32], durable, it.now).expect("counted up");
    assert_eq!(next.view().newest_batch(), Some(later));
}
