//! The protocol between devices: messages, facts, device records, and a whole core that receives them.

use super::Target;
use rc_scheduler::{
    AttemptOutcome, Capacity, ClockTimes, DeviceId, DurableState, ErrorClass, FactRecord, Heartbeat, Incarnation,
    MonoTime, PeerMessage, PollOutput, RerunCause, RerunMark, Scheduler, SchedulerConfig, SchedulerInput, SessionHello,
    TimeSpan, wire,
};

pub fn all() -> Vec<Target> {
    vec![
        Target { name: "message", run: message, seeds: messages, weight: 1 },
        Target { name: "fact", run: fact, seeds: facts, weight: 1 },
        Target { name: "outcome_mark", run: outcome_mark, seeds: marked_bodies, weight: 1 },
        Target { name: "device_record", run: device_record, seeds: records, weight: 1 },
        Target { name: "core", run: core, seeds: conversations, weight: 2 },
    ]
}

/// Examples of every kind of fact and message.
const GOLDEN: &str = include_str!("../../../scheduler/tests/golden/version-1.txt");

fn golden(kind: &str) -> Vec<Vec<u8>> {
    let lines = GOLDEN.lines().filter_map(|line| line.strip_prefix(kind)?.rsplit(" | ").next());
    let byte = |hex: &str| u8::from_str_radix(hex, 16).unwrap_or_default();
    lines.map(|hex| (0..hex.len() / 2).map(|n| byte(&hex[2 * n..2 * n + 2])).collect()).collect()
}

fn messages() -> Vec<Vec<u8>> {
    golden("message")
}

/// A fact's kind and body, as on disk.
fn facts() -> Vec<Vec<u8>> {
    golden("fact")
}

/// The body of the message that carries a device record.
fn records() -> Vec<Vec<u8>> {
    golden("message | record").into_iter().map(|bytes| bytes[1..].to_vec()).collect()
}

fn message(bytes: &[u8]) {
    if let Ok(message) = wire::decode(bytes) {
        assert_eq!(wire::decode(&wire::encode(&message)), Ok(message), "a message is what it was");
    }
}

fn fact(bytes: &[u8]) {
    let Some((kind, body)) = bytes.split_first() else { return };
    if let Ok(fact) = wire::decode_fact(*kind, body) {
        let (kind, again) = wire::encode_fact(&fact);
        assert_eq!(wire::decode_fact(kind, &again).as_ref(), Ok(&fact), "a fact is what it was");
        let mut record = FactRecord::from_facts([fact.clone(), fact]);
        record.normalise();
        let _ = record.resolve();
    }
}

fn failure(body: &[u8]) -> AttemptOutcome {
    let error = Some((ErrorClass::Task, String::new()));
    AttemptOutcome { error, body: body.into(), started_wall_ms: 0, finished_wall_ms: 0, run: TimeSpan::ZERO }
}

fn marked_bodies() -> Vec<Vec<u8>> {
    let marks = RerunCause::ALL.iter().map(|cause| RerunMark::new(*cause, vec![DeviceId([1; 16])]));
    marks.map(|mark| failure(b"{\"result\":1}").with_rerun_mark(&mark).body.to_vec()).collect()
}

fn outcome_mark(body: &[u8]) {
    let outcome = failure(body);
    assert_eq!(outcome.cause().map(RerunCause::fault), outcome.device_fault(), "all versions read the same fault");
}

fn device_record(bytes: &[u8]) {
    if let Ok(record) = wire::decode_record(bytes) {
        assert_eq!(wire::decode_record(&wire::encode_record(&record)), Ok(record), "a record is what it was");
    }
}

const ME: DeviceId = DeviceId([1; 16]);
const PEER: DeviceId = DeviceId([2; 16]);
const INC: Incarnation = Incarnation { boots: 1, wakes: 0 };
/// The largest number of effects of one input. A message has at most a few thousand facts, and each has few effects.
const EFFECTS_MAX: usize = 100_000;

/// Messages for [`core`], each after its length in two bytes.
fn conversations() -> Vec<Vec<u8>> {
    let framed = |message: &Vec<u8>| [&(message.len() as u16).to_be_bytes()[..], message].concat();
    let all = messages();
    let mut talks: Vec<Vec<u8>> = all.iter().map(framed).collect();
    talks.push(all.iter().map(framed).collect::<Vec<_>>().concat());
    talks.push(all.iter().rev().map(framed).collect::<Vec<_>>().concat());
    talks
}

/// A whole core in session with a peer that sends these messages. Between two messages time passes and the disk writes.
fn core(bytes: &[u8]) {
    let mut now = ClockTimes { mono: MonoTime(1_000_000), wall_ms: 1_700_000_000_000 };
    let durable = DurableState { incarnation: INC, ..DurableState::default() };
    let Ok(mut core) = Scheduler::restore(ME, SchedulerConfig::default(), [7; 32], durable, now) else { return };
    let mut give = |input: SchedulerInput, after: TimeSpan| {
        now.mono = now.mono + after;
        core.handle(now, input);
        let mut effects = 0;
        while let PollOutput::Effect(_) = core.poll() {
            effects += 1;
            assert!(effects < EFFECTS_MAX, "it does not come to rest");
        }
        assert!(core.check_invariants().is_ok(), "{:?}", core.check_invariants());
    };
    let soon = TimeSpan::from_ms(1);
    let task_types = ["echo".to_owned()].into();
    give(
        SchedulerInput::Capacity(Box::new(Capacity { max_concurrent_tasks: 2, task_types, ..Capacity::default() })),
        soon,
    );
    give(SchedulerInput::PeerUp(PEER), soon);
    let hello = SessionHello {
        incarnation: INC,
        protocol: 1,
        members_hash: 0,
        declared_dead: None,
        known: Some(INC),
        reply: false,
    };
    give(SchedulerInput::Message { from: PEER, message: PeerMessage::Hello(hello) }, soon);
    let beat = |number| Heartbeat {
        incarnation: INC,
        number,
        echo: number,
        reply: true,
        can_coordinate: true,
        take: true,
        synced: true,
        held: 0,
        held_hash: 0,
    };
    give(SchedulerInput::Persisted { upto: u64::MAX }, soon);
    give(SchedulerInput::Message { from: PEER, message: PeerMessage::Beat(beat(1)) }, soon);
    let mut rest = bytes;
    while let Some((length, after)) = rest.split_first_chunk::<2>() {
        let length = usize::from(u16::from_be_bytes(*length)).min(after.len());
        let (said, after) = after.split_at(length);
        rest = after;
        match wire::decode(said) {
            Ok(message) => give(SchedulerInput::Message { from: PEER, message }, soon),
            Err(_) => match wire::decode_record(said) {
                Ok(record) => give(SchedulerInput::Device(Box::new(record)), soon),
                Err(_) => give(SchedulerInput::Tick, TimeSpan::from_ms(600)),
            },
        }
        give(SchedulerInput::Persisted { upto: u64::MAX }, soon);
    }
    give(SchedulerInput::Tick, TimeSpan::from_secs(2));
    give(SchedulerInput::PeerDown(PEER), soon);
    give(SchedulerInput::Tick, TimeSpan::from_secs(60));
}
