//! Tests the decision about a successful end (rule 24b): the holder decides it and the device that granted the lease
//! reports it, so that it takes two disk writes, one after the other.

use super::blame::leased_away;
use super::*;

#[test]
fn a_successful_end_is_decided_by_the_holder() {
    for (error, written) in [(None, "finished, settled"), (Some(ErrorClass::Network), "finished")] {
        let mut core = Core::with_peer();
        let (task, facts) = lease_to_me(INC);
        core.says(PeerMessage::Facts(FactsFrame { frame: 1, first: 1, facts }));
        core.persisted();
        let (_, epoch) = core.core.view().running().next().expect("it runs");
        let ended = SchedulerInput::Attempt { task, epoch, event: AttemptEvent::Ended(outcome(error)) };
        assert_eq!(core.does(ended), [format!("persist {written}")]);
        assert_eq!(core.persisted(), [format!("send facts {written}")]);
        core.says(PeerMessage::Stored(StoredAck { upto: FIRST }));
        assert!(!core.status().is_terminal(), "that it may be told is for its granter to say");
    }
}

#[test]
fn the_granter_of_the_lease_commits_the_end() {
    let mut core = Core::with_peer();
    let (task, lease) = leased_away(&mut core);
    let (epoch, by, by_inc, close) = (lease.epoch, device(PEER), INC, LeaseEnd::Finished(outcome(None)));
    let (round, term, verdict) = (0, SettledFact::BY_HOLDER, TaskVerdict::Result(epoch));
    let ended = [
        Fact::Closed(ClosedFact { epoch, by, by_inc, close }),
        Fact::Settled(SettledFact { round, term, by, by_inc, verdict }),
    ];
    let facts = ended.map(|fact| (task, fact)).into();
    assert_eq!(core.says(PeerMessage::Facts(FactsFrame { frame: 1, first: 1, facts })), ["persist finished, settled"]);
    assert!(core.persisted().contains(&"persist committed".to_owned()));
    let record = core.core.view().record(task).expect("it is kept");
    assert_eq!(
        (record.resolve().status(), record.resolve().committed.map(|committed| committed.disks)),
        (Status::Completed, Some(2))
    );
}

/// The peer takes the lowest success in every round.
#[test]
fn a_newer_attempt_replaces_the_result_of_an_older_one() {
    let mut core = Core::with_peer();
    let (task, facts) = lease_to_me(INC);
    core.says(PeerMessage::Facts(FactsFrame { frame: 1, first: 1, facts }));
    core.persisted();
    let (_, newer) = core.core.view().running().next().expect("it runs");
    let (older, by, by_inc, term) = (Epoch::new(8, 0, 1), device(PEER), INC, 10);
    let decision = |round: u32| {
        let facts = [
            Fact::Closed(ClosedFact { epoch: older, by, by_inc, close: LeaseEnd::Finished(outcome(None)) }),
            Fact::Settled(SettledFact { round, term, by, by_inc, verdict: TaskVerdict::Result(older) }),
            Fact::Committed(CommittedFact { round, term, by, disks: 2 }),
        ];
        PeerMessage::Facts(FactsFrame {
            frame: 2 + u64::from(round),
            first: 1,
            facts: facts.map(|fact| (task, fact)).into(),
        })
    };
    assert_eq!(core.says(decision(0)), ["persist finished, settled, committed, reopened, forget, forget"]);
    core.persisted();
    assert_eq!(core.says(decision(1)), ["stop Superseded", "persist settled, committed"], "they do not take turns");
    core.persisted();
    let ended = SchedulerInput::Attempt { task, epoch: newer, event: AttemptEvent::Ended(outcome(None)) };
    assert_eq!(core.does(ended), ["persist finished, reopened, settled, forget, forget"]);
    let state = core.core.view().record(task).expect("it is kept").resolve();
    assert_eq!(state.settled.map(|settled| &settled.verdict), Some(&TaskVerdict::Result(newer)));
}
