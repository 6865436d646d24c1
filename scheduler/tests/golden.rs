//! Tests the encoding of wire version 1: every later version must read the bytes that are on disks and links today.
//! `UPDATE_GOLDEN=1 cargo test -p rc-scheduler golden` rewrites the file; a changed line breaks compatibility
//! with every older device.

use proptest::prelude::*;
use rc_scheduler::wire::{decode, decode_fact, encode, encode_fact};
use rc_scheduler::*;
use std::fmt::Write as _;

const GOLDEN: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/golden/version-1.txt");

/// Facts added to the protocol after the frame of facts was recorded; that frame does not contain them.
const LATER: [&str; 9] = [
    "submitted with blobs",
    "closed refused for its type",
    "closed refused for its permissions",
    "closed refused for its sandbox",
    "cancel asked again",
    "reopened after a lease",
    "closed died",
    "submitted in a batch",
    "leased beside another",
];

fn device(n: u8) -> DeviceId {
    DeviceId([n; 16])
}

fn inc() -> Incarnation {
    Incarnation { boots: 3, wakes: 1 }
}

fn task() -> TaskId {
    TaskId([9; 16])
}

/// The epochs of the first released versions, which had more bits for the number than for the tag.
fn released(tag: u64) -> Epoch {
    Epoch(5 << 32 | 2 << 12 | tag)
}

fn facts() -> Vec<(&'static str, Fact)> {
    let epoch = released(0xabc);
    let outcome = |error| AttemptOutcome {
        error,
        body: b"{\"x\":1}".as_slice().into(),
        started_wall_ms: 1_700_000_000_000,
        finished_wall_ms: 1_700_000_001_000,
        run: TimeSpan::from_secs(1),
    };
    let close = |close| Fact::Closed(ClosedFact { epoch, by: device(2), by_inc: inc(), close });
    let refused = |grounds| close(LeaseEnd::Released(ReleaseReason::Refused { record_sequence: 77, grounds }));
    let settle = |verdict| Fact::Settled(SettledFact { round: 1, term: 6, by: device(1), by_inc: inc(), verdict });
    let failed = |epoch| TaskVerdict::Failed { class: ErrorClass::Task, message: "no".to_owned(), epoch };
    vec![
        (
            "submitted",
            Fact::Submitted(SubmittedFact {
                by: device(1),
                by_inc: inc(),
                number: 4,
                nonce: u64::MAX,
                wall_ms: 1_700_000_000_000,
                spec: wire::encode_spec(&TaskSpec { task_type: "echo".to_owned(), ..TaskSpec::idempotent() }),
                payload: b"{}".as_slice().into(),
            }),
        ),
        (
            "leased",
            Fact::Leased(LeasedFact {
                epoch,
                to: device(2),
                to_inc: inc(),
                by: device(1),
                by_inc: inc(),
                attempt: 2,
                losses: 1,
                score_ppm: 654_321,
                copy_of: None,
            }),
        ),
        ("closed finished", close(LeaseEnd::Finished(outcome(None)))),
        ("closed failed", close(LeaseEnd::Finished(outcome(Some((ErrorClass::Timeout, "slow".to_owned())))))),
        ("closed superseded", close(LeaseEnd::Released(ReleaseReason::Superseded))),
        ("closed stale", close(LeaseEnd::Released(ReleaseReason::Stale))),
        ("closed refused", refused(RefusalGrounds::Busy)),
        ("closed isolated", close(LeaseEnd::Released(ReleaseReason::Isolated))),
        ("closed drained", close(LeaseEnd::Released(ReleaseReason::Drained))),
        ("cancel asked", Fact::CancelAsked(CancelAsked { by: device(3), round: 0 })),
        ("reopened", Fact::Reopened(ReopenedFact { round: 2, by: device(3), settled_term: 6, epoch: Epoch(0) })),
        (
            "dependency done",
            Fact::DepDone(DepDone {
                dep: task(),
                by: device(1),
                status: Status::Completed,
                values: b"1".as_slice().into(),
            }),
        ),
        ("settled result", settle(TaskVerdict::Result(epoch))),
        ("settled failed", settle(failed(Some(epoch)))),
        ("settled failed without a lease", settle(failed(None))),
        ("settled cancelled", settle(TaskVerdict::Cancelled)),
        ("settled timeout", settle(TaskVerdict::Timeout(epoch))),
        ("stable", Fact::Committed(CommittedFact { round: 1, term: 6, by: device(1), disks: 2 })),
        ("of a later version", Fact::Unknown { kind: 200, body: [0xff, 1, 2].as_slice().into() }),
        (
            LATER[0],
            Fact::Submitted(SubmittedFact {
                by: device(1),
                by_inc: inc(),
                number: 5,
                nonce: 1,
                wall_ms: 1_700_000_000_000,
                spec: wire::encode_spec(&TaskSpec {
                    task_type: "echo".to_owned(),
                    payload_blob: Some(BlobRef { hash: BlobHash([7; 32]), bytes: 1 << 30 }),
                    blobs: vec![BlobRef { hash: BlobHash([8; 32]), bytes: 65_537 }],
                    ..TaskSpec::idempotent()
                }),
                payload: Bytes::default(),
            }),
        ),
        (LATER[1], refused(RefusalGrounds::TaskType)),
        (LATER[2], refused(RefusalGrounds::Permissions)),
        (LATER[3], refused(RefusalGrounds::Sandbox)),
        (LATER[4], Fact::CancelAsked(CancelAsked { by: device(3), round: 2 })),
        (LATER[5], Fact::Reopened(ReopenedFact { round: 2, by: device(3), settled_term: 6, epoch: released(1) })),
        (LATER[6], close(LeaseEnd::Released(ReleaseReason::Died))),
        (
            LATER[7],
            Fact::Submitted(SubmittedFact {
                by: device(1),
                by_inc: inc(),
                number: 6,
                nonce: 2,
                wall_ms: 1_700_000_000_000,
                spec: wire::encode_spec(&TaskSpec {
                    task_type: "echo".to_owned(),
                    batch: Some(BatchPlace { batch: BatchId([6; 16]), index: 7, of: 1_000 }),
                    ..TaskSpec::idempotent()
                }),
                payload: Bytes::default(),
            }),
        ),
        (
            LATER[8],
            Fact::Leased(LeasedFact {
                epoch: Epoch(epoch.0 + (1 << 12)),
                to: device(3),
                to_inc: inc(),
                by: device(1),
                by_inc: inc(),
                attempt: 2,
                losses: 1,
                score_ppm: 654_320,
                copy_of: Some(epoch),
            }),
        ),
    ]
}

fn record() -> DeviceRecord {
    DeviceRecord {
        device: device(1),
        incarnation: inc(),
        sequence: 12,
        capacity: Capacity {
            name: "pi".to_owned(),
            role: Some(Role::Storage),
            platform: "linux".to_owned(),
            arch: "aarch64".to_owned(),
            cpu_cores_milli: Some(4_000),
            memory_total_bytes: Some(1 << 32),
            temperature_milli_c: Some(-5_000),
            max_concurrent_tasks: 4,
            task_types: ["echo".to_owned()].into(),
            blocked: [Blocked::Paused].into(),
            ..Capacity::default()
        },
        active_tasks: 1,
        queued_tasks: 2,
        latency_us: Some(800),
        affinity: ["echo".to_owned()].into(),
        protocol: 1,
        asks_internet: false,
        start: 0,
    }
}

fn messages() -> Vec<(&'static str, PeerMessage)> {
    let all: Vec<_> =
        facts().into_iter().filter(|(name, _)| !LATER.contains(name)).map(|(_, fact)| (task(), fact)).collect();
    let member = ClusterMember { device: device(1), version: 2, hosts_replicas: true, retired: false, revoked: true };
    vec![
        (
            "hello",
            PeerMessage::Hello(SessionHello {
                incarnation: inc(),
                protocol: 1,
                members_hash: 42,
                declared_dead: Some(inc()),
                known: None,
                reply: true,
            }),
        ),
        (
            "beat",
            PeerMessage::Beat(Heartbeat {
                incarnation: inc(),
                number: 7,
                echo: 6,
                reply: false,
                can_coordinate: true,
                take: true,
                synced: false,
                held: 2,
                held_hash: u64::MAX,
            }),
        ),
        ("facts", PeerMessage::Facts(FactsFrame { frame: 1 << 32, first: 3, facts: all.clone() })),
        ("stored", PeerMessage::Stored(StoredAck { upto: 9 })),
        ("members", PeerMessage::Members(vec![member])),
        ("ask", PeerMessage::Ask(SyncRequest { round: 8, lost: vec![(device(2), inc())], term: 6 })),
        ("answer", PeerMessage::Answer(SyncReply { round: 8, heard: vec![device(2)], term: (5, device(3)) })),
        ("want", PeerMessage::Want(CreditRequest { count: 3, priority: Priority::Urgent })),
        ("grant", PeerMessage::Grant(CreditGrant { limit: 4 })),
        ("move", PeerMessage::Move(MoveOffer { count: 3, to: device(2) })),
        ("digest", PeerMessage::Digest(BucketDigest { members_hash: 42, buckets: vec![1, u64::MAX], reply: true })),
        (
            "summary",
            PeerMessage::Summary(BucketSummary {
                buckets: vec![0, 255],
                from: TaskId([0; 16]),
                upto: TaskId([0xff; 16]),
                entries: vec![(task(), u64::MAX)],
            }),
        ),
        ("lack", PeerMessage::Lack(MissingRecords { tasks: vec![task()] })),
        ("kept", PeerMessage::Announce(RecordAnnouncement { entries: vec![(task(), u64::MAX)], reply: true })),
        ("strays", PeerMessage::Strays(StrayRecords { entries: vec![(task(), u64::MAX)] })),
        ("strayed", PeerMessage::Strayed(StraysReply { upto: task(), lack: vec![task()] })),
        ("graves", PeerMessage::PurgedNumbers(vec![(device(1), vec![(1, 7), (1 << 33, u64::MAX)])])),
        (
            "buried",
            PeerMessage::Tombstones(TombstoneList {
                tasks: vec![(task(), Tombstone { hash: u64::MAX, ended_s: 0, numbers: vec![(device(1), 1 << 33)] })],
            }),
        ),
        ("resend", PeerMessage::Resend(ResendRequest)),
        ("query task", PeerMessage::Query(RecordQuery { id: 1, about: QuerySubject::Task(task()) })),
        ("query prefix", PeerMessage::Query(RecordQuery { id: 2, about: QuerySubject::Prefix("01h".to_owned()) })),
        ("query list", PeerMessage::Query(RecordQuery { id: 3, about: QuerySubject::List(20, 0) })),
        (
            "query open of a type",
            PeerMessage::Query(RecordQuery { id: 4, about: QuerySubject::OpenOf("wasm_type".to_owned()) }),
        ),
        ("query batch", PeerMessage::Query(RecordQuery { id: 5, about: QuerySubject::Batch(BatchId([6; 16]), 0x180) })),
        ("query batches", PeerMessage::Query(RecordQuery { id: 6, about: QuerySubject::Batches(20) })),
        (
            "batch reply",
            PeerMessage::BatchReply(BatchReply {
                id: 5,
                batches: vec![(BatchId([6; 16]), 1_000)],
                status_bytes: [0, 7, 0x11].as_slice().into(),
                tasks: vec![(2, task())],
                more: true,
            }),
        ),
        ("reply", PeerMessage::Reply(QueryReply { id: 1, facts: all[1..3].to_vec(), more: true })),
        (
            "live",
            PeerMessage::Live(ProgressUpdate {
                task: task(),
                epoch: released(1),
                started_wall_ms: Some(1_700_000_000_000),
                percent: Some(50),
                text: "half".to_owned(),
            }),
        ),
        ("record", PeerMessage::Record(Box::new(record()))),
        ("await", PeerMessage::Await(DependencyQuery { tasks: vec![task()] })),
        (
            "awaited",
            PeerMessage::Awaited(DependencyReply {
                ended: vec![(task(), Status::Completed, b"{}".as_slice().into())],
                lacking: vec![TaskId([3; 16])],
            }),
        ),
        ("gone", PeerMessage::Gone(GoneDevices { devices: vec![(device(1), inc())], proven: true })),
        ("look", PeerMessage::Look),
    ]
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().fold(String::new(), |mut text, byte| {
        let _: std::fmt::Result = write!(text, "{byte:02x}");
        text
    })
}

fn bytes(hex: &str) -> Vec<u8> {
    (0..hex.len() / 2).map(|i| u8::from_str_radix(&hex[2 * i..2 * i + 2], 16).expect("the file holds hex")).collect()
}

#[test]
fn the_encoding_of_version_1_is_unchanged() {
    let mut text = String::from("# Wire version 1: kind of thing, its name, its bytes. See golden.rs.\n");
    for (name, fact) in facts() {
        let (kind, body) = encode_fact(&fact);
        let _: std::fmt::Result = writeln!(text, "fact | {name} | {kind:02x}{}", hex(&body));
    }
    for (name, message) in messages() {
        let _: std::fmt::Result = writeln!(text, "message | {name} | {}", hex(&encode(&message)));
    }
    if std::env::var_os("UPDATE_GOLDEN").is_some() {
        std::fs::write(GOLDEN, &text).expect("the file can be written");
    }
    let golden = std::fs::read_to_string(GOLDEN).expect("the file is checked in");
    for (now, then) in text.lines().zip(golden.lines()) {
        assert_eq!(now, then);
    }
    assert_eq!(text.lines().count(), golden.lines().count());
    let lines: Vec<Vec<u8>> = golden.lines().skip(1).filter_map(|line| line.rsplit(" | ").next()).map(bytes).collect();
    for ((name, fact), line) in facts().into_iter().zip(&lines) {
        assert_eq!(decode_fact(line[0], &line[1..]).as_ref(), Ok(&fact), "{name}");
    }
    for ((name, message), line) in messages().into_iter().zip(&lines[facts().len()..]) {
        assert_eq!(decode(line).as_ref(), Ok(&message), "{name}");
    }
}

#[test]
fn a_fact_of_an_unknown_kind_is_passed_on_unchanged() {
    let unknown = Fact::Unknown { kind: 99, body: [1, 2, 3].as_slice().into() };
    let message = PeerMessage::Facts(FactsFrame { frame: 1, first: 1, facts: vec![(task(), unknown.clone())] });
    let Ok(PeerMessage::Facts(frame)) = decode(&encode(&message)) else { panic!("a frame of facts") };
    let record = FactRecord::from_facts(frame.facts.into_iter().map(|(_, fact)| fact));
    let kept: Vec<_> = record.facts().map(encode_fact).collect();
    assert_eq!(kept, [(99, vec![1, 2, 3])]);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(4_000))]

    #[test]
    fn random_bytes_never_panic(bytes in prop::collection::vec(any::<u8>(), 0..300), kind in 0u8..20) {
        let _ = decode(&bytes);
        let _ = decode_fact(kind, &bytes);
        let with_kind: Vec<u8> = [kind].into_iter().chain(bytes).collect();
        let _ = decode(&with_kind);
    }

    #[test]
    fn damaged_messages_never_panic_and_what_is_read_can_be_written(
        which in any::<prop::sample::Index>(),
        damage in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 1..6),
        cut in any::<prop::sample::Index>(),
        cut_it in any::<bool>(),
    ) {
        let all = messages();
        let mut bytes = encode(&which.get(&all).1);
        for (at, value) in damage {
            let at = at.index(bytes.len());
            bytes[at] = value;
        }
        if cut_it {
            bytes.truncate(cut.index(bytes.len()) + 1);
        }
        if let Ok(message) = decode(&bytes) {
            prop_assert_eq!(decode(&encode(&message)), Ok(message));
        }
    }
}
