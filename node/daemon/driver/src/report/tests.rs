use super::*;
use rc_scheduler::{
    AttemptOutcome, CancelAsked, ClosedFact, CommittedFact, DeviceId, Epoch, Fact, Incarnation, LeaseEnd, LeasedFact,
    ReopenedFact, SettledFact, Status, SubmittedFact, TaskSpec, TimeSpan,
};

const A: DeviceId = DeviceId([1; 16]);
const B: DeviceId = DeviceId([2; 16]);
const INC: Incarnation = Incarnation { boots: 1, wakes: 0 };

fn submitted() -> Fact {
    let (spec, payload) = (Bytes::default(), b"{}".as_slice().into());
    Fact::Submitted(SubmittedFact { by: A, by_inc: INC, number: 1, nonce: 1, wall_ms: 5, spec, payload })
}

fn leased(n: u32, attempt: u32) -> Fact {
    let epoch = Epoch::new(1, n, 0);
    Fact::Leased(LeasedFact {
        epoch,
        to: B,
        to_inc: INC,
        by: A,
        by_inc: INC,
        attempt,
        losses: 0,
        score_ppm: 1,
        copy_of: None,
    })
}

fn closed(n: u32, error: Option<ErrorClass>, finished_wall_ms: u64) -> Fact {
    let error = error.map(|class| (class, "why".to_owned()));
    let outcome = AttemptOutcome {
        error,
        body: Bytes::default(),
        started_wall_ms: 1,
        finished_wall_ms,
        run: TimeSpan::from_ms(3),
    };
    Fact::Closed(ClosedFact { epoch: Epoch::new(1, n, 0), by: B, by_inc: INC, close: LeaseEnd::Finished(outcome) })
}

fn settled(verdict: TaskVerdict) -> [Fact; 2] {
    let settled = SettledFact { round: 0, term: 1, by: A, by_inc: INC, verdict };
    [Fact::Settled(settled), Fact::Committed(CommittedFact { round: 0, term: 1, by: A, disks: 2 })]
}

fn names(record: &FactRecord) -> Vec<&'static str> {
    history(record).iter().map(|row| row.fact).collect()
}

#[test]
fn history_reads_in_the_order_of_events() {
    let mut facts = vec![closed(2, None, 20), leased(2, 2), closed(1, Some(ErrorClass::Network), 10), leased(1, 1)];
    facts.extend(settled(TaskVerdict::Result(Epoch::new(1, 2, 0))));
    facts.push(submitted());
    let record = FactRecord::from_facts(facts);
    assert_eq!(names(&record), ["submitted", "leased", "closed", "leased", "closed", "settled", "stable"]);
    let rows = history(&record);
    assert_eq!(
        rows.iter().map(|row| row.superseded).collect::<Vec<_>>(),
        [false, true, false, false, false, false, false]
    );
    assert_eq!(rows[2].text, "network_error: why");
}

#[test]
fn a_holders_decision_follows_its_attempts() {
    let mut facts = vec![closed(2, None, 20), leased(2, 2), closed(1, Some(ErrorClass::Network), 10), leased(1, 1)];
    let (term, verdict) = (SettledFact::BY_HOLDER, TaskVerdict::Result(Epoch::new(1, 2, 0)));
    facts.push(Fact::Committed(CommittedFact { round: 0, term, by: B, disks: 2 }));
    facts.push(Fact::Settled(SettledFact { round: 0, term, by: B, by_inc: INC, verdict }));
    facts.push(submitted());
    let record = FactRecord::from_facts(facts);
    assert_eq!(names(&record), ["submitted", "leased", "closed", "leased", "closed", "settled", "stable"]);
    let by: Vec<_> = history(&record).iter().map(|row| row.by).collect();
    assert_eq!(by[5..], [Some(B), Some(A)], "the device that granted the lease commits the end");
}

#[test]
fn a_retried_task_is_listed_round_by_round() {
    let mut facts = vec![closed(2, None, 20), leased(2, 1), closed(1, Some(ErrorClass::Task), 10), leased(1, 1)];
    let verdict =
        TaskVerdict::Failed { class: ErrorClass::Task, message: String::new(), epoch: Some(Epoch::new(1, 1, 0)) };
    facts.extend(settled(verdict));
    let (round, settled_term, epoch) = (1, 1, Epoch::new(1, 1, 0));
    facts.push(Fact::Reopened(ReopenedFact { round, by: B, settled_term, epoch }));
    facts.push(Fact::CancelAsked(CancelAsked { by: A, round }));
    facts.push(submitted());
    let record = FactRecord::from_facts(facts);
    let rows = history(&record);
    let first = ["submitted", "leased", "closed", "settled", "stable"];
    assert_eq!(names(&record), [&first[..], &["reopened", "leased", "closed", "cancel_asked"]].concat());
    let at: Vec<_> = rows.iter().filter_map(|row| row.at_wall_ms).collect();
    assert_eq!(at, [5, 1, 10, 1, 20], "the time of the submit, and the start and end of two attempts");
}

#[test]
fn an_attempt_that_ends_after_the_decision_is_late() {
    let mut facts = vec![submitted(), leased(1, 1), leased(2, 1), closed(2, None, 20), closed(1, None, 30)];
    facts.extend(settled(TaskVerdict::Result(Epoch::new(1, 2, 0))));
    let record = FactRecord::from_facts(facts);
    let rows = attempts::attempts(&record, &record.resolve(), None);
    let seen: Vec<_> = rows.iter().map(|row| (row.outcome.as_str(), row.late)).collect();
    assert_eq!(seen, [("completed", true), ("completed", false)]);
}

#[test]
fn a_task_that_will_not_be_retried_is_not_reported_as_retrying() {
    let spec = TaskSpec::idempotent();
    let last = |class, attempt| {
        let record = FactRecord::from_facts([submitted(), leased(1, attempt), closed(1, Some(class), 20)]);
        status_now::is_last(&record.resolve(), Some(&spec))
    };
    assert!(last(ErrorClass::PermissionDenied, 1) && last(ErrorClass::Task, 1) && last(ErrorClass::Network, 4));
    assert!(!last(ErrorClass::Network, 1) && !last(ErrorClass::Network, 3));
}

#[test]
fn a_lease_without_an_end_is_lost_once_another_follows() {
    let record = FactRecord::from_facts([submitted(), leased(1, 1), leased(2, 1)]);
    let rows = attempts::attempts(&record, &record.resolve(), None);
    assert_eq!(rows.iter().map(|row| row.outcome.as_str()).collect::<Vec<_>>(), ["lost", "assigned"]);
    let facts = [submitted(), leased(1, 1), Fact::CancelAsked(CancelAsked { by: A, round: 0 })];
    let record = FactRecord::from_facts(facts.into_iter().chain(settled(TaskVerdict::Cancelled)));
    assert_eq!(record.resolve().status(), Status::Cancelled);
    assert_eq!(names(&record), ["submitted", "leased", "lost", "cancel_asked", "settled", "stable"]);
    let record = FactRecord::from_facts([submitted(), leased(1, 1), leased(2, 1), closed(2, None, 20)]);
    assert_eq!(names(&record), ["submitted", "leased", "lost", "leased", "closed"]);
}

#[test]
fn a_copy_is_listed_with_its_attempt_and_ends_are_in_order() {
    let Fact::Leased(lease) = leased(2, 1) else { unreachable!("it is a lease") };
    let copy = || Fact::Leased(LeasedFact { copy_of: Some(Epoch::new(1, 1, 0)), ..lease });
    let of = |facts: Vec<Fact>| {
        let rows = history(&FactRecord::from_facts(facts));
        rows.iter().map(|row| (row.fact, row.epoch.map_or(0, |epoch| epoch.0 & 0xffff_ffff))).collect::<Vec<_>>()
    };
    let number = |n| Epoch::new(1, n, 0).0 & 0xffff_ffff;
    let (first, second) = (number(1), number(2));
    let begun = [("submitted", 0), ("leased", first), ("leased", second)];
    let both = |ends: [u32; 2]| [&begun[..], &ends.map(|n| ("closed", number(n)))].concat();
    let facts = |ends: [(u32, u64); 2]| {
        let ends = ends.map(|(n, at)| closed(n, None, at));
        [submitted(), leased(1, 1), copy()].into_iter().chain(ends).collect()
    };
    assert_eq!(of(facts([(1, 30), (2, 40)])), both([1, 2]), "the copy started before the attempt ended");
    assert_eq!(of(facts([(1, 50), (2, 40)])), both([2, 1]));
}

#[test]
fn a_result_has_its_device_attempt_and_epoch_without_its_lease() {
    let failed = |n| closed(n, Some(ErrorClass::Network), 10);
    let cases = [
        (vec![], 1),
        (vec![failed(1), failed(2)], 3),
        (vec![failed(1), leased(2, 2)], 2),
        (vec![leased(2, 2), failed(2)], 3),
        // The normal form drops the lowest lease.
        ((3..12).map(|n| leased(n, 1)).collect(), 1),
    ];
    for (facts, number) in cases {
        let epoch = Epoch::new(1, 3, 0);
        let end = [submitted(), closed(3, None, 20)].into_iter().chain(settled(TaskVerdict::Result(epoch)));
        let mut record = FactRecord::from_facts(end.chain(facts));
        record.normalise();

        let all = attempts::attempts(&record, &record.resolve(), None);
        let decided = all.iter().filter(|it| it.epoch == epoch).map(|it| (it.device, it.attempt, &it.outcome[..]));
        assert_eq!(Vec::from_iter(decided), [(B, number, "completed")]);
        assert_eq!(attempts::holder(&record, epoch), Some(B));
    }
}
