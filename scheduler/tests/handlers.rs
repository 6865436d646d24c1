//! Tests the scheduler call by call: the exact effects after each input, written as one line each. Heartbeats, gossip
//! and notices are left out.

mod again;
mod alerts;
mod batch;
mod blame;
mod copies;
mod credits;
mod crowd;
mod decide;
mod device_faults;
mod found;
mod full;
mod kept_slot;
mod lies;
mod readings;
mod requirements;
mod rest;
mod roles;
mod slots;

use rc_scheduler::*;

const ME: u8 = 1;
const PEER: u8 = 2;

fn device(n: u8) -> DeviceId {
    DeviceId([n; 16])
}

const INC: Incarnation = Incarnation { boots: 1, wakes: 0 };
/// The number of the first frame of that incarnation.
const FIRST: u64 = 1 << 32 | 1;

struct Core {
    core: Scheduler,
    now: ClockTimes,
}

impl Core {
    fn new() -> Self {
        Self::of(ME)
    }

    fn of(me: u8) -> Self {
        Self::with(me, SchedulerConfig::default())
    }

    fn with(me: u8, config: SchedulerConfig) -> Self {
        let now = ClockTimes { mono: MonoTime(1_000_000), wall_ms: 1_700_000_000_000 };
        let durable = DurableState { incarnation: INC, ..DurableState::default() };
        let core = Scheduler::restore(device(me), config, [7; 32], durable, now).expect("counted up");
        let mut it = Self { core, now };
        it.drain();
        let capacity =
            Capacity { max_concurrent_tasks: 1, task_types: ["echo".to_owned()].into(), ..Capacity::default() };
        it.does(SchedulerInput::Capacity(Box::new(capacity)));
        it.persisted();
        it
    }

    /// In session with one peer that is synced, has announced its records and has answered the first questions.
    fn with_peer() -> Self {
        let mut it = Self::new();
        it.meets_peer();
        assert!(it.core.view().is_synced());
        it
    }

    /// Connects a peer that is synced, announces its records and answers the first questions.
    fn meets_peer(&mut self) -> Vec<String> {
        let mut lines = self.does(SchedulerInput::PeerUp(device(PEER)));
        let hello = |known| SessionHello {
            incarnation: INC,
            protocol: 1,
            members_hash: 0,
            declared_dead: None,
            known,
            reply: false,
        };
        lines.extend(self.says(PeerMessage::Hello(hello(Some(INC)))));
        lines.extend(self.persisted());
        lines.extend(self.beats(true));
        lines
    }

    /// The peer answers the first heartbeat, and says whether its disk works.
    fn beats(&mut self, disk_works: bool) -> Vec<String> {
        self.echoes(1, disk_works)
    }

    fn echoes(&mut self, echo: u64, disk_works: bool) -> Vec<String> {
        self.says(PeerMessage::Beat(Heartbeat {
            incarnation: INC,
            number: 1,
            echo,
            reply: true,
            can_coordinate: disk_works,
            take: disk_works,
            synced: true,
            held: 0,
            held_hash: 0,
        }))
    }

    fn drain(&mut self) -> Vec<Effect> {
        let mut effects = Vec::new();
        while let PollOutput::Effect(effect) = self.core.poll() {
            effects.push(effect);
        }
        self.core.check_invariants().expect("after every input");
        effects
    }

    fn effects(&mut self, input: SchedulerInput) -> Vec<Effect> {
        self.now.mono = self.now.mono + TimeSpan::from_ms(1);
        self.core.handle(self.now, input);
        self.drain()
    }

    fn does(&mut self, input: SchedulerInput) -> Vec<String> {
        self.effects(input).iter().filter_map(line).collect()
    }

    fn says(&mut self, message: PeerMessage) -> Vec<String> {
        self.does(SchedulerInput::Message { from: device(PEER), message })
    }

    /// Reports that everything given to the disk is durable.
    fn persisted(&mut self) -> Vec<String> {
        self.does(SchedulerInput::Persisted { upto: u64::MAX })
    }

    fn submit(&mut self, spec: TaskSpec) -> Vec<String> {
        let tasks = vec![NewTask::new(spec, b"{}".as_slice().into())];
        self.does(SchedulerInput::Command { id: 1, command: UserCommand::Submit { tasks, disks: None } })
    }

    fn task(&self) -> TaskId {
        self.core.view().tasks().next().expect("one task")
    }

    fn status(&self) -> Status {
        self.core.view().record(self.task()).expect("it is kept").resolve().status()
    }
}

fn echo() -> TaskSpec {
    TaskSpec { task_type: "echo".to_owned(), side_effects: true, ..TaskSpec::idempotent() }
}

fn fact(fact: &Fact) -> &'static str {
    match fact {
        Fact::Submitted(_) => "submitted",
        Fact::Leased(_) => "leased",
        Fact::Closed(ClosedFact { close: LeaseEnd::Finished(_), .. }) => "finished",
        Fact::Closed(ClosedFact { close: LeaseEnd::Released(why), .. }) => match why {
            ReleaseReason::Superseded => "released superseded",
            ReleaseReason::Stale => "released stale",
            ReleaseReason::Refused { grounds: RefusalGrounds::Busy, .. } => "refused",
            ReleaseReason::Refused { grounds: RefusalGrounds::TaskType, .. } => "refused for its type",
            ReleaseReason::Refused { grounds: RefusalGrounds::Permissions, .. } => "refused for its permissions",
            ReleaseReason::Refused { grounds: RefusalGrounds::Sandbox, .. } => "refused for its sandbox",
            ReleaseReason::Isolated => "released isolated",
            ReleaseReason::Drained => "released drained",
            ReleaseReason::Died => "released died",
        },
        Fact::CancelAsked(_) => "cancel",
        Fact::Reopened(_) => "reopened",
        Fact::Settled(_) => "settled",
        Fact::Committed(_) => "committed",
        _ => "other",
    }
}

fn line(effect: &Effect) -> Option<String> {
    Some(match effect {
        Effect::Persist { entries, .. } => {
            let names: Vec<_> = entries
                .iter()
                .map(|entry| match entry {
                    DiskEntry::Fact(_, it) | DiskEntry::Ended(_, it, _) => fact(it),
                    DiskEntry::Member(_) => "member",
                    DiskEntry::Forget(..) => "forget",
                    DiskEntry::Drop(_) => "drop",
                    DiskEntry::Purge(..) => "purge",
                    DiskEntry::PurgedNumbers(..) => "purged numbers",
                    DiskEntry::Clock { .. } => "clock",
                })
                .collect();
            format!("persist {}", names.join(", "))
        }
        Effect::Send { message, .. } => match message {
            PeerMessage::Beat(_) | PeerMessage::Record(_) => return None,
            PeerMessage::Facts(frame) => {
                let names: Vec<_> = frame.facts.iter().map(|(_, it)| fact(it)).collect();
                format!("send facts {}", names.join(", "))
            }
            PeerMessage::Stored(_) => "send stored".to_owned(),
            PeerMessage::Hello(hello) => format!("send hello {}", hello.incarnation),
            PeerMessage::Ask(_) => "send ask".to_owned(),
            PeerMessage::Members(_) => "send members".to_owned(),
            other => format!("send {other:?}"),
        },
        Effect::Load { .. } => "load".to_owned(),
        Effect::Start(start) => format!("start attempt {}", start.attempt),
        Effect::Stop { why, .. } => format!("stop {why:?}"),
        Effect::Suspend { .. } => "suspend".to_owned(),
        Effect::Resume { .. } => "resume".to_owned(),
        Effect::Continue { .. } => "continue under a later lease".to_owned(),
        Effect::Reply { reply, .. } => match reply {
            CommandReply::Accepted { disks, .. } => format!("reply accepted on {}", disks.len()),
            CommandReply::Status(_, status) => format!("reply {status}"),
            other => format!("reply {other:?}"),
        },
        Effect::Gossip(_) | Effect::Notify(_) => return None,
    })
}

fn outcome(error: Option<ErrorClass>) -> AttemptOutcome {
    let error = error.map(|class| (class, "why".to_owned()));
    AttemptOutcome {
        error,
        body: b"{}".as_slice().into(),
        started_wall_ms: 0,
        finished_wall_ms: 0,
        run: TimeSpan::from_ms(5),
    }
}

#[test]
fn alone_a_submit_is_written_before_anything_else_happens() {
    let mut core = Core::new();
    assert_eq!(core.submit(echo()), ["persist submitted, leased"]);
    assert_eq!(core.persisted(), ["start attempt 1", "reply accepted on 1"]);
    assert_eq!(core.status(), Status::Assigned);
}

#[test]
fn alone_an_end_is_reported_when_it_is_on_disk() {
    let mut core = Core::new();
    core.submit(echo());
    core.persisted();
    let (task, epoch) = core.core.view().running().next().expect("it runs");
    let ended = |error| SchedulerInput::Attempt { task, epoch, event: AttemptEvent::Ended(outcome(error)) };
    assert_eq!(core.does(ended(None)), ["persist finished, settled"]);
    assert_eq!(core.status(), Status::Running);
    assert_eq!(core.persisted(), ["persist committed"]);
    assert_eq!(core.status(), Status::Completed);
    assert_eq!(core.does(ended(None)), [""; 0], "an attempt ends once");
    assert_eq!(core.core.view().counters().dropped, 1);
}

#[test]
fn a_cancel_is_a_request_until_the_holder_has_stopped() {
    let mut core = Core::new();
    core.submit(echo());
    core.persisted();
    let (task, epoch) = core.core.view().running().next().expect("it runs");
    let cancel = core.does(SchedulerInput::Command { id: 2, command: UserCommand::Cancel(task) });
    assert_eq!(cancel, ["stop Cancelled", "reply cancelling", "persist cancel"]);
    let stopped = AttemptEvent::Ended(outcome(Some(ErrorClass::Preempted)));
    assert_eq!(
        core.does(SchedulerInput::Attempt { task, epoch, event: stopped }),
        ["persist released superseded, settled"]
    );
    core.persisted();
    assert_eq!(core.status(), Status::Cancelled);
}

#[test]
fn a_bad_submit_changes_nothing() {
    let mut core = Core::new();
    let refused = core.submit(TaskSpec::idempotent());
    assert_eq!(refused.len(), 1);
    assert!(refused[0].contains("NoTaskType"), "{refused:?}");
    assert_eq!(core.core.view().kept_tasks(), 0);
}

#[test]
fn with_a_peer_a_submit_waits_for_its_disk() {
    let mut core = Core::with_peer();
    assert_eq!(core.submit(echo()), ["persist submitted, leased"]);
    assert_eq!(core.persisted(), ["start attempt 1", "send facts submitted, leased"]);
    assert_eq!(core.says(PeerMessage::Stored(StoredAck { upto: FIRST })), ["reply accepted on 2"]);
}

#[test]
fn a_link_is_greeted_and_a_hello_is_answered_with_questions() {
    let mut core = Core::new();
    assert_eq!(core.does(SchedulerInput::PeerUp(device(PEER))), ["send hello 1.0"]);
    let hello =
        SessionHello { incarnation: INC, protocol: 1, members_hash: 0, declared_dead: None, known: None, reply: true };
    assert_eq!(core.says(PeerMessage::Hello(hello)), ["send hello 1.0", "send members", "persist member"]);
}

#[test]
fn a_late_echo_is_not_taken_for_a_sleep() {
    let mut core = Core::with_peer();
    let first = core.core.view().incarnation();
    // The peer answers two early beats, the second one about 8 s late.
    for second in 1..=10 {
        core.now.mono = core.now.mono + TimeSpan::from_secs(1);
        core.does(SchedulerInput::Tick);
        if let Some(echo) = [(5, 3), (10, 4)].iter().find_map(|(at, echo)| (*at == second).then_some(*echo)) {
            core.echoes(echo, true);
        }
    }
    core.does(SchedulerInput::Tick);
    assert_eq!(core.core.view().incarnation(), first);
}

#[test]
fn a_device_declared_dead_starts_a_new_incarnation_and_asks() {
    let mut core = Core::with_peer();
    let hello = SessionHello {
        incarnation: INC,
        protocol: 1,
        members_hash: 0,
        declared_dead: Some(INC),
        known: Some(INC),
        reply: true,
    };
    let effects = core.says(PeerMessage::Hello(hello));
    assert!(effects.contains(&"send hello 1.1".to_owned()), "{effects:?}");
    assert!(effects.contains(&"send ask".to_owned()), "{effects:?}");
    assert!(!core.core.view().is_synced());
}

/// The facts that another device would send about a task that it leased to this one.
fn lease_to_me(to_inc: Incarnation) -> (TaskId, Vec<(TaskId, Fact)>) {
    lease_of(echo(), to_inc)
}

fn lease_of(spec: TaskSpec, to_inc: Incarnation) -> (TaskId, Vec<(TaskId, Fact)>) {
    let mut other = Core::of(PEER);
    other.submit(spec);
    let task = other.task();
    let mut facts: Vec<Fact> = other.core.view().record(task).expect("it is kept").facts().cloned().collect();
    let epoch = Epoch::new(9, 0, 1);
    let (to, by) = (device(ME), device(PEER));
    facts.retain(|fact| matches!(fact, Fact::Submitted(_)));
    let (attempt, losses, score_ppm, copy_of) = (1, 0, 0, None);
    facts.push(Fact::Leased(LeasedFact { epoch, to, to_inc, by, by_inc: INC, attempt, losses, score_ppm, copy_of }));
    (task, facts.into_iter().map(|fact| (task, fact)).collect())
}

#[test]
fn a_lease_to_this_incarnation_is_started_and_acknowledged_when_it_is_on_disk() {
    let mut core = Core::with_peer();
    let (_, facts) = lease_to_me(INC);
    let effects = core.says(PeerMessage::Facts(FactsFrame { frame: 1, first: 1, facts }));
    assert_eq!(effects, ["start attempt 1", "persist submitted, leased"]);
    assert_eq!(core.persisted(), ["send stored"]);
}

#[test]
fn a_lease_to_an_earlier_incarnation_is_given_back() {
    let mut core = Core::with_peer();
    let (_, facts) = lease_to_me(Incarnation { boots: 0, wakes: 9 });
    let effects = core.says(PeerMessage::Facts(FactsFrame { frame: 1, first: 1, facts }));
    assert_eq!(effects, ["persist submitted, leased, released died"]);
}

#[test]
fn nothing_is_acknowledged_past_a_missing_frame() {
    let mut core = Core::with_peer();
    let (_, facts) = lease_to_me(INC);
    let submitted = facts[..1].to_vec();
    assert_eq!(
        core.says(PeerMessage::Facts(FactsFrame { frame: 1, first: 1, facts: submitted.clone() })),
        ["persist submitted"]
    );
    assert_eq!(core.persisted(), ["send stored"]);
    let frame = PeerMessage::Facts(FactsFrame { frame: 3, first: 2, facts: submitted });
    assert_eq!(core.says(frame), ["send Resend(ResendRequest)"]);
    assert_eq!(core.persisted(), [""; 0]);
}

/// The owner reclaims the device, or releases it.
fn blocked(blocked: &[Blocked]) -> SchedulerInput {
    let capacity = Capacity {
        max_concurrent_tasks: 1,
        task_types: ["echo".to_owned()].into(),
        blocked: blocked.iter().copied().collect(),
        ..Capacity::default()
    };
    SchedulerInput::Capacity(Box::new(capacity))
}

#[test]
fn a_reclaimed_device_gives_back_waiting_tasks_and_then_running_ones() {
    let mut core = Core::with_peer();
    core.submit(echo());
    core.persisted();
    let mine = core.task();
    let (task, epoch) = core.core.view().running().next().expect("it runs");
    let (_, facts) = lease_to_me(INC);
    assert_eq!(core.says(PeerMessage::Facts(FactsFrame { frame: 1, first: 1, facts })), ["persist submitted, leased"]);

    let effects = core.effects(blocked(&[Blocked::Policy]));
    let takes = effects.iter().find_map(|effect| match effect {
        Effect::Send { message: PeerMessage::Beat(beat), .. } => Some(beat.take),
        _ => None,
    });
    assert_eq!(takes, Some(false), "everybody hears it at once");
    let lines: Vec<_> = effects.iter().filter_map(line).collect();
    assert_eq!(lines, ["persist released drained"], "what runs may finish");

    assert_eq!(core.does(SchedulerInput::Reclaim), ["stop Drained"]);
    assert_eq!(core.does(SchedulerInput::Reclaim), [""; 0], "once is enough");
    let stopped = AttemptEvent::Ended(outcome(Some(ErrorClass::Preempted)));
    assert_eq!(core.does(SchedulerInput::Attempt { task, epoch, event: stopped }), ["persist released drained"]);
    assert_eq!(core.core.view().running().count(), 0);

    let again = core.does(blocked(&[]));
    assert!(again.contains(&"persist leased".to_owned()), "{again:?}");
    let record = core.core.view().record(mine).expect("it is kept").resolve();
    let lease = record.lease.expect("it was leased again");
    assert_eq!((lease.attempt, lease.losses), (1, 0), "it is nobody's fault");
}

#[test]
fn a_success_during_a_reclaim_counts() {
    let mut core = Core::new();
    core.submit(echo());
    core.persisted();
    let (task, epoch) = core.core.view().running().next().expect("it runs");
    core.does(blocked(&[Blocked::Paused]));
    core.does(SchedulerInput::Reclaim);
    let ended = AttemptEvent::Ended(outcome(None));
    assert_eq!(core.does(SchedulerInput::Attempt { task, epoch, event: ended }), ["persist finished, settled"]);
}
