//! Tables of facts and the states that follow from them.

use rc_scheduler::*;

const INC: Incarnation = Incarnation { boots: 1, wakes: 0 };

fn device(n: u8) -> DeviceId {
    DeviceId([n; 16])
}

fn epoch(n: u32) -> Epoch {
    Epoch::new(1, n, 7)
}

fn submitted(by: u8) -> Fact {
    let by = device(by);
    Fact::Submitted(SubmittedFact {
        by,
        by_inc: INC,
        number: 1,
        nonce: 0,
        wall_ms: 0,
        spec: [].as_slice().into(),
        payload: [].as_slice().into(),
    })
}

fn leased(n: u32) -> Fact {
    let (to, by) = (device(2), device(1));
    Fact::Leased(LeasedFact {
        epoch: epoch(n),
        to,
        to_inc: INC,
        by,
        by_inc: INC,
        attempt: 1,
        losses: 0,
        score_ppm: 0,
        copy_of: None,
    })
}

fn closed(n: u32, close: LeaseEnd) -> Fact {
    Fact::Closed(ClosedFact { epoch: epoch(n), by: device(2), by_inc: INC, close })
}

fn finished(n: u32, error: Option<ErrorClass>) -> Fact {
    let error = error.map(|class| (class, "why".to_string()));
    let outcome = AttemptOutcome {
        error,
        body: [].as_slice().into(),
        started_wall_ms: 0,
        finished_wall_ms: 0,
        run: TimeSpan::ZERO,
    };
    closed(n, LeaseEnd::Finished(outcome))
}

fn settled(term: u32, by: u8, verdict: TaskVerdict) -> Fact {
    Fact::Settled(SettledFact { round: 0, term, by: device(by), by_inc: INC, verdict })
}

fn committed(term: u32, by: u8) -> Fact {
    Fact::Committed(CommittedFact { round: 0, term, by: device(by), disks: 2 })
}

fn cancel() -> Fact {
    Fact::CancelAsked(CancelAsked { by: device(3), round: 0 })
}

#[test]
fn status_follows_from_the_facts() {
    let lost = ReleaseReason::Stale;
    let failed = TaskVerdict::Failed { class: ErrorClass::Task, message: "why".to_string(), epoch: Some(epoch(0)) };
    let table = [
        ("accepted", vec![], Status::Pending),
        ("leased", vec![leased(0)], Status::Assigned),
        ("given back", vec![leased(0), closed(0, LeaseEnd::Released(lost))], Status::Queued),
        ("failed once", vec![leased(0), finished(0, Some(ErrorClass::Network))], Status::Retrying),
        ("leased again", vec![leased(0), finished(0, Some(ErrorClass::Network)), leased(1)], Status::Assigned),
        ("done, not decided", vec![leased(0), finished(0, None)], Status::Running),
        (
            "decided, not committed",
            vec![leased(0), finished(0, None), settled(1, 1, TaskVerdict::Result(epoch(0)))],
            Status::Running,
        ),
        (
            "committed",
            vec![leased(0), finished(0, None), settled(1, 1, TaskVerdict::Result(epoch(0))), committed(1, 1)],
            Status::Completed,
        ),
        (
            "committed, outcome missing",
            vec![leased(0), settled(1, 1, TaskVerdict::Result(epoch(0))), committed(1, 1)],
            Status::Assigned,
        ),
        ("cancel asked", vec![cancel()], Status::Cancelling),
        ("cancel asked while it runs", vec![leased(0), cancel()], Status::Cancelling),
        ("cancelled", vec![cancel(), settled(1, 1, TaskVerdict::Cancelled), committed(1, 1)], Status::Cancelled),
        (
            "cancelled too late",
            vec![leased(0), finished(0, None), cancel(), settled(1, 1, TaskVerdict::Result(epoch(0))), committed(1, 1)],
            Status::Completed,
        ),
        (
            "failed",
            vec![leased(0), finished(0, Some(ErrorClass::Task)), settled(1, 1, failed), committed(1, 1)],
            Status::Failed,
        ),
        (
            "out of time",
            vec![
                leased(0),
                finished(0, Some(ErrorClass::Timeout)),
                settled(1, 1, TaskVerdict::Timeout(epoch(0))),
                committed(1, 1),
            ],
            Status::Timeout,
        ),
    ];
    for (name, facts, status) in table {
        let record = FactRecord::from_facts([submitted(1)].into_iter().chain(facts));
        assert_eq!(record.resolve().status(), status, "{name}");
    }
}

#[test]
fn of_two_decisions_the_committed_one_wins_then_the_higher_term() {
    let table = [
        ("higher term", vec![settled(1, 1, TaskVerdict::Cancelled), settled(2, 2, TaskVerdict::Timeout(epoch(0)))], 2),
        (
            "same term, higher device",
            vec![settled(2, 1, TaskVerdict::Cancelled), settled(2, 2, TaskVerdict::Timeout(epoch(0)))],
            2,
        ),
        (
            "committed",
            vec![settled(1, 1, TaskVerdict::Cancelled), committed(1, 1), settled(2, 2, TaskVerdict::Timeout(epoch(0)))],
            1,
        ),
        (
            "both committed",
            vec![
                settled(1, 1, TaskVerdict::Cancelled),
                committed(1, 1),
                settled(2, 2, TaskVerdict::Timeout(epoch(0))),
                committed(2, 2),
            ],
            2,
        ),
        (
            "a mark of another decision",
            vec![settled(1, 1, TaskVerdict::Cancelled), committed(2, 1), settled(2, 2, TaskVerdict::Timeout(epoch(0)))],
            2,
        ),
    ];
    for (name, facts, by) in table {
        let record = FactRecord::from_facts(facts);
        assert_eq!(record.resolve().settled.map(|end| end.by), Some(device(by)), "{name}");
    }
}

#[test]
fn another_incarnation_or_device_does_not_close_a_lease() {
    let other = ClosedFact {
        epoch: epoch(0),
        by: device(2),
        by_inc: Incarnation { boots: 2, wakes: 0 },
        close: LeaseEnd::Released(ReleaseReason::Stale),
    };
    let record = FactRecord::from_facts([submitted(1), leased(0), Fact::Closed(other)]);
    assert!(record.resolve().closed.is_none());
}

#[test]
fn the_success_of_the_lowest_lease_counts_even_while_a_later_one_runs() {
    let record =
        FactRecord::from_facts([submitted(1), leased(0), leased(1), leased(2), finished(1, None), finished(0, None)]);
    let state = record.resolve();
    assert_eq!(state.good.map(|(epoch, _)| epoch), Some(epoch(0)));
    assert_eq!(state.lease.map(|lease| lease.epoch), Some(epoch(2)));
}

#[test]
fn of_two_values_for_one_key_the_same_one_stays_in_any_order() {
    let (a, b) = (finished(0, None), finished(0, Some(ErrorClass::Task)));
    let mut forward = FactRecord::from_facts([a.clone()]);
    assert!(matches!(forward.merge(b.clone()), MergeOutcome::Conflict(_)));
    let backward = FactRecord::from_facts([b, a]);
    assert_eq!(forward, backward);
}

#[test]
fn a_new_round_drops_the_decisions_of_the_last_one() {
    let again = Fact::Reopened(ReopenedFact { round: 1, by: device(3), settled_term: 1, epoch: Epoch(0) });
    let mut record =
        FactRecord::from_facts([submitted(1), settled(1, 1, TaskVerdict::Cancelled), committed(1, 1), again]);
    assert_eq!(record.normalise().len(), 2);
    assert_eq!(record.resolve().status(), Status::Pending);
    assert_eq!(record.resolve().round, 1);
}

#[test]
fn an_end_that_may_have_been_reported_is_never_replaced() {
    let told =
        [submitted(1), leased(9), finished(9, None), settled(1, 1, TaskVerdict::Result(epoch(9))), committed(1, 1)];
    let later = (2..9).map(|term| settled(term, 2, TaskVerdict::Cancelled));
    let lower = (0..6).map(|n| finished(n, None));
    let mut record = FactRecord::from_facts(told.into_iter().chain(later).chain(lower));
    assert!(!record.normalise().is_empty());
    let state = record.resolve();
    assert_eq!(state.settled.map(|end| end.term), Some(1));
    assert!(state.is_reportable(), "the outcome that it names is kept, too");
}

#[test]
fn of_two_ends_of_one_lease_the_success_stays() {
    for (a, b) in [(None, Some(ErrorClass::Task)), (Some(ErrorClass::Task), None)] {
        let record = FactRecord::from_facts([submitted(1), leased(0), finished(0, a), finished(0, b)]);
        assert!(record.resolve().good.is_some());
    }
    let gone = closed(0, LeaseEnd::Released(ReleaseReason::Stale));
    let record = FactRecord::from_facts([submitted(1), leased(0), gone, finished(0, Some(ErrorClass::Task))]);
    assert!(record.outcome(epoch(0)).is_some());
}

/// A copy of the lease with epoch `first`, held by another device.
fn copied(n: u32, first: u32) -> Fact {
    let Fact::Leased(lease) = leased(n) else { unreachable!() };
    Fact::Leased(LeasedFact { to: device(4), copy_of: Some(epoch(first)), ..lease })
}

fn copy_ends(n: u32, error: Option<ErrorClass>) -> Fact {
    let Fact::Closed(closed) = finished(n, error) else { unreachable!() };
    Fact::Closed(ClosedFact { by: device(4), ..closed })
}

#[test]
fn a_copy_ends_nothing_and_counts_beside_the_current_lease_only() {
    let lost = || closed(0, LeaseEnd::Released(ReleaseReason::Stale));
    let no = Some(ErrorClass::Network);
    let table = [
        ("both run", vec![leased(0), copied(1, 0)], Some(0), Some(1), Status::Assigned),
        ("the first is given back", vec![leased(0), copied(1, 0), lost()], Some(0), Some(1), Status::Assigned),
        ("the first failed", vec![leased(0), copied(1, 0), finished(0, no)], Some(0), Some(1), Status::Assigned),
        ("the copy failed", vec![leased(0), copied(1, 0), copy_ends(1, no)], Some(0), Some(1), Status::Assigned),
        (
            "both failed",
            vec![leased(0), copied(1, 0), finished(0, no), copy_ends(1, no)],
            Some(0),
            Some(1),
            Status::Retrying,
        ),
        (
            "the first lost, the copy failed",
            vec![leased(0), copied(1, 0), lost(), copy_ends(1, no)],
            Some(0),
            Some(1),
            Status::Retrying,
        ),
        ("the copy is done", vec![leased(0), copied(1, 0), copy_ends(1, None)], Some(0), Some(1), Status::Running),
        ("leased anew", vec![leased(0), copied(1, 0), leased(2)], Some(2), None, Status::Assigned),
        ("leased anew in between", vec![leased(0), copied(2, 0), leased(1)], Some(1), None, Status::Assigned),
        ("without the first", vec![copied(1, 0)], None, None, Status::Pending),
        ("beside itself", vec![leased(0), copied(1, 1)], Some(0), None, Status::Assigned),
        ("beside a later one", vec![leased(1), copied(0, 1)], Some(1), None, Status::Assigned),
    ];
    for (name, facts, lease, copy, status) in table {
        let record = FactRecord::from_facts([submitted(1)].into_iter().chain(facts));
        let state = record.resolve();
        assert_eq!(state.lease.map(|lease| lease.epoch), lease.map(epoch), "{name}");
        assert_eq!(state.copy.map(|lease| lease.epoch), copy.map(epoch), "{name}");
        assert_eq!(state.status(), status, "{name}");
    }
    // The next lease is above both, and a new round ignores both.
    let again = Fact::Reopened(ReopenedFact { round: 1, by: device(3), settled_term: 1, epoch: epoch(1) });
    let record = FactRecord::from_facts([submitted(1), leased(0), copied(1, 0), again]);
    let state = record.resolve();
    assert_eq!((state.fence.map(|lease| lease.epoch), state.lease, state.copy), (Some(epoch(1)), None, None));
}

#[test]
fn an_attempt_failed_once_however_many_of_its_leases_did() {
    let no = |class| Some(class);
    let of = |facts: Vec<Fact>| {
        let record = FactRecord::from_facts(facts);
        record.resolve().failure().map(|(closed, _)| closed.epoch)
    };
    let (first, copy) = (finished(0, no(ErrorClass::Task)), copy_ends(1, no(ErrorClass::Network)));
    let both = [leased(0), copied(1, 0)];
    let with = |more: &[Fact]| both.iter().chain(more).cloned().collect::<Vec<_>>();
    assert_eq!(of(with(&[])), None);
    assert_eq!(of(with(core::slice::from_ref(&first))), Some(epoch(0)));
    assert_eq!(of(with(core::slice::from_ref(&copy))), Some(epoch(1)));
    assert_eq!(of(with(&[copy, first])), Some(epoch(0)));
    assert_eq!(of(with(&[closed(0, LeaseEnd::Released(ReleaseReason::Drained))])), None);
}

#[test]
fn with_side_effects_the_result_is_that_of_the_newest_attempt_that_may_have_started() {
    let (ok, failed) = (|n| finished(n, None), |n| finished(n, Some(ErrorClass::Task)));
    let released = |n, why| closed(n, LeaseEnd::Released(why));
    let Fact::Leased(lease) = leased(2) else { panic!("a lease") };
    let Fact::Closed(success) = ok(2) else { panic!("an outcome") };
    let own = |epoch| {
        (
            Fact::Leased(LeasedFact { by: lease.to, epoch, ..lease }),
            Fact::Closed(ClosedFact { epoch, ..success.clone() }),
        )
    };
    // Both are above the lease elsewhere, but only the first directly follows the holder's earlier lease.
    let (next, new_term) = (Epoch::new(1, 1, 8), Epoch::new(2, 0, 8));
    let ((continued, continued_ok), (restarted, restarted_ok)) = (own(next), own(new_term));
    let elsewhere = Fact::Leased(LeasedFact { epoch: epoch(1), to: device(3), ..lease });
    let table = [
        (vec![ok(0)], Some(0)),
        (vec![ok(0), leased(1)], None),
        (vec![ok(0), leased(1), ok(1)], Some(1)),
        (vec![ok(0), leased(1), failed(1)], None),
        (vec![ok(0), leased(1), released(1, ReleaseReason::Died)], None),
        (vec![ok(0), leased(1), released(1, ReleaseReason::Stale)], Some(0)),
        (vec![ok(0), ok(1), ok(2), ok(3), leased(4)], Some(3)),
    ];
    let table = table.map(|(facts, result)| (facts, result.map(epoch))).into_iter().chain([
        (vec![continued.clone(), continued_ok.clone()], Some(next)),
        (vec![continued.clone(), continued_ok.clone(), elsewhere.clone()], None),
        (vec![continued, continued_ok, elsewhere.clone(), ok(1)], Some(epoch(1))),
        (vec![restarted, restarted_ok, elsewhere, ok(1)], Some(new_term)),
    ]);
    let spec = TaskSpec { side_effects: true, ..Default::default() };
    for (facts, result) in table {
        let record = FactRecord::from_facts([submitted(1), leased(0)].into_iter().chain(facts.clone()));
        assert_eq!(record.result(&spec), result, "{facts:?}");
    }
}
