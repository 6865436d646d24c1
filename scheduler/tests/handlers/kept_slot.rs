//! Tests that a free slot goes to a more urgent task and not to work that the device took ahead.

use super::*;

fn spec(priority: Priority, seconds: u64) -> TaskSpec {
    TaskSpec { priority, timeout: TimeSpan::from_secs(seconds), ..echo() }
}

/// The priorities of the attempts that start and the limits that are granted after an input.
fn seen(core: &mut Core, input: SchedulerInput) -> (Vec<Priority>, Vec<u32>) {
    let mut effects = core.effects(input);
    effects.extend(core.effects(SchedulerInput::Persisted { upto: u64::MAX }));
    let starts =
        effects.iter().filter_map(|it| if let Effect::Start(start) = it { Some(start.spec.priority) } else { None });
    let limits = effects.iter().filter_map(|it| match it {
        Effect::Send { message: PeerMessage::Grant(grant), .. } => Some(grant.limit),
        _ => None,
    });
    (starts.collect(), limits.collect())
}

fn leases(frame: u64, spec: TaskSpec) -> SchedulerInput {
    let (_, facts) = lease_of(spec, INC);
    SchedulerInput::Message { from: device(PEER), message: PeerMessage::Facts(FactsFrame { frame, first: 1, facts }) }
}

fn ends(core: &Core) -> SchedulerInput {
    let (task, epoch) = core.core.view().running().next().expect("one runs");
    SchedulerInput::Attempt { task, epoch, event: AttemptEvent::Ended(outcome(None)) }
}

/// A device with one slot that has taken two background tasks ahead.
fn took_ahead() -> Core {
    let mut core = Core::with_peer();
    for n in 1..=3 {
        let (starts, _) = seen(&mut core, leases(n, spec(Priority::Background, n)));
        assert_eq!(starts.len(), usize::from(n == 1));
    }
    core
}

fn wants_room(core: &mut Core, priority: Priority) {
    let want = PeerMessage::Want(CreditRequest { count: 1, priority });
    let (starts, limits) = seen(core, SchedulerInput::Message { from: device(PEER), message: want });
    assert_eq!((starts, limits), (vec![], vec![1]), "it is full");
}

#[test]
fn a_free_slot_waits_for_the_more_urgent_task_of_a_peer() {
    let mut core = took_ahead();
    wants_room(&mut core, Priority::Urgent);
    let end = ends(&core);
    assert_eq!(seen(&mut core, end), (vec![], vec![3]), "one more than it has here");
    let (starts, limits) = seen(&mut core, leases(4, spec(Priority::Urgent, 4)));
    assert_eq!((starts, limits), (vec![Priority::Urgent], vec![1]), "the end of this one makes no room");
    let end = ends(&core);
    assert_eq!(seen(&mut core, end).0, [Priority::Background]);
}

#[test]
fn a_free_slot_does_not_wait_for_equally_urgent_tasks() {
    let mut core = took_ahead();
    wants_room(&mut core, Priority::Background);
    let end = ends(&core);
    assert_eq!(seen(&mut core, end), (vec![Priority::Background], vec![]));
}

#[test]
fn a_free_slot_does_not_wait_for_ever() {
    let mut core = took_ahead();
    wants_room(&mut core, Priority::Urgent);
    let end = ends(&core);
    assert_eq!(seen(&mut core, end).0, []);
    let PollOutput::Idle { wake: Some(wake) } = core.core.poll() else { panic!("it has a deadline") };
    assert!(wake <= core.now.mono + TimeSpan::from_ms(500), "{wake:?}");
    core.now.mono = core.now.mono + TimeSpan::from_ms(500);
    assert_eq!(
        seen(&mut core, SchedulerInput::Tick),
        (vec![Priority::Background], vec![1]),
        "the credit is taken back"
    );
    let end = ends(&core);
    assert_eq!(seen(&mut core, end).0, [Priority::Background], "the peer has not asked again");
}

#[test]
fn a_free_slot_goes_to_an_urgent_task_of_the_device_itself() {
    let mut core = took_ahead();
    core.submit(spec(Priority::Urgent, 4));
    core.persisted();
    let end = ends(&core);
    assert_eq!(seen(&mut core, end).0, [Priority::Urgent]);
    let end = ends(&core);
    assert_eq!(seen(&mut core, end).0, [Priority::Background]);
}

/// A coordinator that has leased its last task wants no more room, and says so before the lease is on its disk.
#[test]
fn a_free_slot_waits_for_a_lease_that_is_on_its_way() {
    let mut core = took_ahead();
    wants_room(&mut core, Priority::Urgent);
    let end = ends(&core);
    assert_eq!(seen(&mut core, end).0, []);
    let none = PeerMessage::Want(CreditRequest { count: 0, priority: Priority::Background });
    assert_eq!(seen(&mut core, SchedulerInput::Message { from: device(PEER), message: none }).0, []);
    assert_eq!(seen(&mut core, leases(4, spec(Priority::Urgent, 4))).0, [Priority::Urgent]);
}
