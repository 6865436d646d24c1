//! Tests the property that makes replicas agree: merging facts is a set union with a limited normal form, whatever
//! their order and however often they arrive.

use proptest::prelude::*;
use rc_scheduler::{
    AttemptOutcome, CancelAsked, ClosedFact, CommittedFact, DepDone, DeviceId, Epoch, ErrorClass, Fact, FactKey,
    FactRecord, Incarnation, LeaseEnd, LeasedFact, ReleaseReason, ReopenedFact, SettledFact, Status, SubmittedFact,
    TaskId, TaskVerdict, TimeSpan,
};

fn device(n: u8) -> DeviceId {
    DeviceId([n; 16])
}

fn inc(n: u8) -> Incarnation {
    Incarnation { boots: 1 + u32::from(n / 2), wakes: u32::from(n % 2) }
}

/// A fact whose value is determined by its key, because honest devices write each key only once.
fn fact() -> impl Strategy<Value = Fact> {
    let small = 0u8..4;
    (0u8..10, small.clone(), small.clone(), 0u32..3, 0u32..5).prop_map(|(kind, d, i, term, n)| {
        let epoch = Epoch::new(term, n, u32::from(d));
        match kind {
            0 => Fact::Submitted(SubmittedFact {
                by: device(d),
                by_inc: inc(d),
                number: 1,
                nonce: 0,
                wall_ms: 7,
                spec: vec![1u8].into(),
                payload: vec![2u8].into(),
            }),
            1 => Fact::Leased(LeasedFact {
                epoch,
                to: device(d),
                to_inc: inc(d),
                by: device(d),
                by_inc: inc(d),
                attempt: n,
                losses: 0,
                score_ppm: 0,
                // Some are leases of copies: beside another lease, a later one, or themselves.
                copy_of: (i > 2).then(|| Epoch::new(term, n.saturating_sub(u32::from(i) % 3), u32::from(d))),
            }),
            2 | 3 => Fact::Closed(ClosedFact {
                epoch,
                by: device(d),
                by_inc: inc(d),
                close: match n % 3 {
                    0 => LeaseEnd::Released(ReleaseReason::Stale),
                    outcome => LeaseEnd::Finished(AttemptOutcome {
                        error: (outcome == 1).then(|| (ErrorClass::Task, "no".to_owned())),
                        body: vec![n as u8].into(),
                        started_wall_ms: 1,
                        finished_wall_ms: 2,
                        run: TimeSpan(1),
                    }),
                },
            }),
            4 => Fact::CancelAsked(CancelAsked { by: device(d), round: term % 3 }),
            5 => Fact::Reopened(ReopenedFact {
                round: term,
                by: device(d),
                settled_term: term,
                epoch: Epoch::new(term, n % 3, 0),
            }),
            6 => Fact::DepDone(DepDone {
                dep: TaskId([i; 16]),
                by: device(d),
                status: Status::Completed,
                values: vec![].into(),
            }),
            7 | 9 => Fact::Settled(SettledFact {
                round: term,
                term: n,
                by: device(d),
                by_inc: inc(i),
                verdict: match n % 4 {
                    0 => TaskVerdict::Cancelled,
                    1 => TaskVerdict::Timeout(epoch),
                    2 => TaskVerdict::Failed { class: ErrorClass::Task, message: "no".to_owned(), epoch: Some(epoch) },
                    _ => TaskVerdict::Result(epoch),
                },
            }),
            _ if i == 0 => Fact::Unknown { kind: 100 + d, body: vec![n as u8].into() },
            _ => Fact::Committed(CommittedFact { round: term, term: n, by: device(d), disks: 2 }),
        }
    })
}

fn facts() -> impl Strategy<Value = Vec<Fact>> {
    prop::collection::vec(fact(), 0..40)
}

fn record(facts: impl IntoIterator<Item = Fact>) -> FactRecord {
    let mut record = FactRecord::from_facts(facts);
    record.normalise();
    record
}

/// Sorted, because two replicas may store the same facts in different slots.
fn keys(record: &FactRecord) -> Vec<FactKey> {
    let mut keys: Vec<_> = record.facts().map(Fact::key).collect();
    keys.sort_unstable();
    keys
}

fn union(a: &FactRecord, b: &FactRecord) -> FactRecord {
    record(a.facts().chain(b.facts()).cloned())
}

/// Limits the number of settlements and ends to the capacity of the normal form. With more, a replica may already have
/// dropped an end when it learns that this one was reported; the device that reported it still has it, and the
/// comparison of digests restores it.
fn fitting(facts: Vec<Fact>) -> Vec<Fact> {
    let mut seen = [const { std::collections::BTreeSet::new() }; 3];
    let room = |fact: &Fact| match fact {
        Fact::Settled(_) => Some((0, 4)),
        Fact::Closed(closed) => match &closed.close {
            LeaseEnd::Finished(outcome) if outcome.error.is_none() => Some((1, 4)),
            _ => Some((2, 8)),
        },
        _ => None,
    };
    let mut fits = |fact: &Fact| {
        room(fact).is_none_or(|(kind, most)| {
            let keys: &mut std::collections::BTreeSet<FactKey> = &mut seen[kind];
            keys.contains(&fact.key()) || (keys.len() < most && keys.insert(fact.key()))
        })
    };
    facts.into_iter().filter(|fact| fits(fact)).collect()
}

/// Splits facts that fit together into parts of about these lengths.
fn parts<const N: usize>(lists: [Vec<Fact>; N]) -> [FactRecord; N] {
    let lengths = lists.each_ref().map(Vec::len);
    let mut all = fitting(lists.into_iter().flatten().collect()).into_iter();
    lengths.map(|length| record(all.by_ref().take(length)))
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(4_000))]

    #[test]
    fn any_two_orders_of_delivery_give_one_record_and_one_meaning(facts in facts(), seed in any::<u64>()) {
        let mut shuffled = facts.clone();
        let mut state = seed | 1;
        for i in (1..shuffled.len()).rev() {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            shuffled.swap(i, (state >> 33) as usize % (i + 1));
        }
        let (a, b) = (record(facts), record(shuffled));
        prop_assert_eq!(keys(&a), keys(&b));
        prop_assert_eq!(&a, &b);
        prop_assert_eq!(a.hash(), b.hash());
        prop_assert_eq!(format!("{:?}", a.resolve()), format!("{:?}", b.resolve()));
    }

    #[test]
    fn merging_is_commutative_and_idempotent(a in facts(), b in facts()) {
        let [a, b] = parts([a, b]);
        prop_assert_eq!(union(&a, &b), union(&b, &a));
        prop_assert_eq!(union(&a, &a), a.clone());
        let ab = union(&a, &b);
        prop_assert_eq!(union(&ab, &a), ab.clone());
        prop_assert_eq!(union(&ab, &b), ab);
    }

    #[test]
    fn merging_is_associative(a in facts(), b in facts(), c in facts()) {
        let [a, b, c] = parts([a, b, c]);
        prop_assert_eq!(union(&union(&a, &b), &c), union(&a, &union(&b, &c)));
    }

    /// Each replica may be normalized at any time, before or after it gets more facts.
    #[test]
    fn a_replica_may_be_normalized_at_any_time(facts in facts(), every in 1usize..6) {
        let facts = fitting(facts);
        let mut often = FactRecord::default();
        for (index, fact) in facts.iter().enumerate() {
            often.merge(fact.clone());
            if index % every == 0 {
                often.normalise();
            }
        }
        often.normalise();
        prop_assert_eq!(often, record(facts));
    }

    #[test]
    fn the_normal_form_is_bounded_and_stable(facts in facts()) {
        let mut record = record(facts);
        let kinds = |is: fn(&Fact) -> bool| record.facts().filter(|fact| is(fact)).count();
        prop_assert!(kinds(|f| matches!(f, Fact::Leased(_))) <= 8);
        prop_assert!(kinds(|f| matches!(f, Fact::Closed(_))) <= 12);
        prop_assert!(kinds(|f| matches!(f, Fact::Settled(_))) <= 4);
        prop_assert!(kinds(|f| matches!(f, Fact::Committed(_))) <= 4);
        prop_assert!(record.normalise().is_empty());
    }

    /// No fact that is added later reverses the end of a task, except a new round.
    #[test]
    fn a_committed_end_stays_an_end(facts in facts(), told in 0u32..5, by in 0u8..4) {
        let settled =
            SettledFact { round: 0, term: told, by: device(by), by_inc: inc(0), verdict: TaskVerdict::Cancelled };
        let committed = CommittedFact { round: 0, term: told, by: device(by), disks: 2 };
        let more = facts.into_iter().filter(|fact| match fact {
            // A device uses a new term in each of its incarnations.
            Fact::Settled(rival) if (rival.term, rival.by) == (told, device(by)) => false,
            Fact::Reopened(_) | Fact::Committed(_) => false,
            _ => true,
        });
        let late = record([Fact::Settled(settled.clone()), Fact::Committed(committed)].into_iter().chain(more));
        prop_assert!(late.resolve().is_reportable());
        prop_assert_eq!(late.resolve().settled.map(|end| (end.term, end.by)), Some((told, device(by))));
    }
}
