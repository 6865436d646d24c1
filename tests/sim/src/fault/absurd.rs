//! Absurd messages from a member with wrong numbers. It does not lie about what is stored.

use rc_scheduler::{
    AttemptOutcome, ClosedFact, CreditGrant, CreditRequest, DeviceId, Epoch, Fact, FactsFrame, Heartbeat, Incarnation,
    LeaseEnd, LeasedFact, PROTOCOL_VERSION, PeerMessage, ProgressUpdate, QueryReply, ReleaseReason, SessionHello,
    SettledFact, SyncReply, SyncRequest, TaskId, TaskVerdict, TimeSpan,
};

/// The number of messages that [`say`] knows.
pub const KINDS: usize = 14;

const INC: Incarnation = Incarnation { boots: u32::MAX, wakes: u32::MAX };

/// An absurd message from `from` for `to`, whose incarnation is `inc`, about one of its tasks.
#[must_use]
pub fn say(
    kind: u8,
    to: DeviceId,
    inc: Incarnation,
    from: DeviceId,
    from_inc: Incarnation,
    task: TaskId,
) -> PeerMessage {
    let hello = |declared_dead| {
        PeerMessage::Hello(SessionHello {
            incarnation: from_inc,
            protocol: PROTOCOL_VERSION,
            members_hash: 0,
            declared_dead: Some(declared_dead),
            known: Some(inc),
            reply: true,
        })
    };
    let facts = |fact| PeerMessage::Facts(FactsFrame { frame: 0, first: 0, facts: vec![(task, fact)] });
    let top = Epoch(u64::MAX);
    let (by, by_inc) = (from, from_inc);
    match kind {
        0 => hello(INC),
        1 => hello(Incarnation { boots: inc.boots, wakes: u32::MAX }),
        2 => PeerMessage::Ask(SyncRequest { round: u64::MAX, lost: vec![(to, INC)], term: u32::MAX }),
        3 => PeerMessage::Answer(SyncReply { round: u64::MAX, heard: vec![to, from], term: (u32::MAX, from) }),
        4 => PeerMessage::Want(CreditRequest { count: u32::MAX, priority: rc_scheduler::Priority::Normal }),
        5 => PeerMessage::Grant(CreditGrant { limit: u32::MAX }),
        6 => PeerMessage::Beat(Heartbeat {
            incarnation: from_inc,
            number: u64::MAX,
            echo: u64::MAX,
            reply: true,
            can_coordinate: true,
            take: true,
            synced: true,
            held: u32::MAX,
            held_hash: u64::MAX,
        }),
        7 => facts(Fact::Leased(LeasedFact {
            epoch: top,
            to,
            to_inc: INC,
            by,
            by_inc: INC,
            attempt: u32::MAX,
            losses: u32::MAX,
            score_ppm: u32::MAX,
            copy_of: None,
        })),
        8 => {
            let verdict = TaskVerdict::Result(top);
            facts(Fact::Settled(SettledFact { round: u32::MAX, term: u32::MAX, by, by_inc: INC, verdict }))
        }
        9 => facts(Fact::Closed(ClosedFact {
            epoch: top,
            by,
            by_inc: INC,
            close: LeaseEnd::Released(ReleaseReason::Stale),
        })),
        10 => {
            let outcome = AttemptOutcome {
                error: Some((rc_scheduler::ErrorClass::Task, String::new())),
                body: Vec::new().into(),
                started_wall_ms: u64::MAX,
                finished_wall_ms: u64::MAX,
                run: TimeSpan(u64::MAX),
            };
            facts(Fact::Closed(ClosedFact { epoch: Epoch(1), by, by_inc, close: LeaseEnd::Finished(outcome) }))
        }
        11 => PeerMessage::Live(ProgressUpdate {
            task,
            epoch: top,
            started_wall_ms: Some(u64::MAX),
            percent: Some(u8::MAX),
            text: "x".repeat(4_000),
        }),
        12 => PeerMessage::Reply(QueryReply { id: u64::MAX, facts: Vec::new(), more: true }),
        _ => PeerMessage::Facts(FactsFrame { frame: u64::MAX, first: u64::MAX, facts: Vec::new() }),
    }
}
