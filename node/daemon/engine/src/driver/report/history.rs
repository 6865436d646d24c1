//! Lists a task's facts in causal order, and adds losses that follow from missing facts.

use super::attempts::{attempts, holder, is_late};
use rc_node_model::reasons::{AttemptEnd, CodedReason, ReasonKind};
use rc_node_model::removal::removed_round;
use rc_node_model::reports::{AttemptReport, HistoryRow};
use rc_node_model::states::OpenAttempt;
use rc_scheduler::{
    AttemptOutcome, ClosedFact, DeviceId, Epoch, Fact, FactRecord, LeaseEnd, ReopenedFact, ResolvedState, SettledFact,
    TaskVerdict,
};

/// All facts, in causal order as far as they show it.
pub(crate) fn history(record: &FactRecord) -> Vec<HistoryRow> {
    let state = record.resolve();
    let mut facts: Vec<_> = record.facts().collect();
    let rounds = RoundBounds::of(&facts);
    facts.sort_by_key(|fact| (rounds.place(fact), fact.key()));
    // Several devices may have replaced the same result.
    facts.dedup_by(|one, other| match (one, other) {
        (Fact::Reopened(one), Fact::Reopened(other)) => one.epoch == other.epoch && overtakes(one, record),
        _ => false,
    });

    let mut rows: Vec<_> = facts.iter().map(|fact| (rounds.place(fact), row(fact, record, &state))).collect();
    let lost =
        attempts(record, &state, None).into_iter().filter(|attempt| attempt.outcome == AttemptEnd::Lost.outcome());
    rows.extend(lost.map(|attempt| (rounds.end(attempt.epoch, None), loss(&attempt))));
    rows.sort_by_key(|(place, _)| *place);

    let with_attempt = |row: HistoryRow| {
        let lease = facts.iter().find_map(|fact| match fact {
            Fact::Leased(lease) if Some(lease.epoch) == row.epoch => Some(lease),
            _ => None,
        });
        HistoryRow { attempt: lease.map(|lease| lease.attempt), ..row }
    };
    rows.into_iter().map(|(_, row)| with_attempt(row)).collect()
}

/// Whether a round began because a later attempt overtook a result, and not because somebody retried the task.
fn overtakes(reopened: &ReopenedFact, record: &FactRecord) -> bool {
    record.outcome(reopened.epoch).is_some_and(AttemptOutcome::is_ok)
        && record.resolve().fence.is_some_and(|lease| lease.epoch > reopened.epoch)
}

/// The row for a lost attempt, which is known only because its end is missing.
fn loss(attempt: &AttemptReport) -> HistoryRow {
    HistoryRow {
        fact: OpenAttempt::Lost.word(),
        at_wall_ms: None,
        by: Some(attempt.device),
        to: None,
        epoch: Some(attempt.epoch),
        attempt: None,
        text: "its end was never reported".to_owned(),
        cause: None,
        superseded: false,
    }
}

/// The beginning and end of a task's rounds, as far as its facts show them.
struct RoundBounds<'a> {
    /// For each retry, its round and the highest epoch before it.
    begins: Vec<(u32, Epoch)>,
    /// All settlements.
    ends: Vec<&'a SettledFact>,
    /// For each copy, its lease and the lease it is a copy of.
    copies: Vec<(Epoch, Epoch)>,
}

/// The sort key of a fact: round, epoch or end of a term, order among facts of the same epoch, and for several ends
/// their time.
type HistorySortKey = (u32, u64, u8, u64);

impl<'a> RoundBounds<'a> {
    fn of(facts: &[&'a Fact]) -> Self {
        let mut this = Self { begins: Vec::new(), ends: Vec::new(), copies: Vec::new() };
        for fact in facts {
            match fact {
                Fact::Reopened(f) => this.begins.push((f.round, f.epoch)),
                Fact::Settled(f) => this.ends.push(f),
                Fact::Leased(f) => this.copies.extend(f.copy_of.map(|first| (f.epoch, first))),
                _ => {}
            }
        }
        this
    }

    /// The round of a lease, and the epoch of its attempt: a copy belongs to the attempt that it copies.
    fn attempt(&self, epoch: Epoch) -> (u32, u64) {
        let before = self.begins.iter().filter(|(_, last)| *last < epoch);
        let first = self.copies.iter().find(|(copy, _)| *copy == epoch).map_or(epoch, |(_, first)| *first);
        (before.map(|(round, _)| *round).max().unwrap_or(0), first.0)
    }

    /// The position of a lease's end. An end without a time comes last: the attempt was lost, or stopped because the
    /// other one had ended.
    fn end(&self, epoch: Epoch, at_wall_ms: Option<u64>) -> HistorySortKey {
        let (round, first) = self.attempt(epoch);
        (round, first, 2, at_wall_ms.unwrap_or(u64::MAX))
    }

    /// Attempts are ordered by epoch, and an epoch starts with its term. The leases of an attempt and its copy come
    /// before their ends. A settlement follows the leases of its term, and those of the term in which the chosen lease
    /// was granted, because a holder settles outside of any term (`SettledFact::BY_HOLDER`).
    fn place(&self, fact: &Fact) -> HistorySortKey {
        let end_of = |settled: &SettledFact| {
            let term = settled.verdict.epoch().map_or(settled.term, |epoch| settled.term.max(epoch.term()));
            (u64::from(term) << 32) | u64::from(u32::MAX)
        };
        match fact {
            Fact::Submitted(_) => (0, 0, 0, 0),
            Fact::DepDone(_) => (0, 0, 1, 0),
            Fact::Reopened(f) => (f.round, 0, 0, 0),
            Fact::Leased(f) => {
                let (round, first) = self.attempt(f.epoch);
                (round, first, u8::from(f.copy_of.is_some()), 0)
            }
            Fact::Closed(f) => self.end(f.epoch, ended_wall_ms(f)),
            // The time of a cancel request is not recorded, but it came before the end that it led to.
            Fact::CancelAsked(f) => {
                let ends = self.ends.iter().filter(|settled| settled.round == f.round).map(|settled| end_of(settled));
                (f.round, ends.max().unwrap_or(u64::MAX), 0, 0)
            }
            Fact::Settled(f) => (f.round, end_of(f), 1, 0),
            Fact::Committed(f) => {
                let marked =
                    |settled: &&&SettledFact| (settled.round, settled.term, settled.by) == (f.round, f.term, f.by);
                (f.round, self.ends.iter().find(marked).map_or(u64::MAX, |settled| end_of(settled)), 2, 0)
            }
            Fact::Unknown { .. } => (u32::MAX, 0, 0, 0),
        }
    }
}

/// When an attempt ended by itself.
fn ended_wall_ms(closed: &ClosedFact) -> Option<u64> {
    match &closed.close {
        LeaseEnd::Finished(outcome) => Some(outcome.finished_wall_ms).filter(|ms| *ms > 0),
        LeaseEnd::Released(_) => None,
    }
}

fn row(fact: &Fact, record: &FactRecord, state: &ResolvedState<'_>) -> HistoryRow {
    let decided = state.settled.and_then(|settled| settled.verdict.epoch());
    let (name, by, epoch, text, superseded): (_, Option<DeviceId>, Option<Epoch>, _, _) = match fact {
        Fact::Submitted(f) => ("submitted", Some(f.by), None, format!("{} bytes of payload", f.payload.len()), false),
        Fact::Leased(f) => {
            let copy = if f.copy_of.is_some() { "copy beside " } else { "" };
            let text = format!("{copy}attempt {}, score {} ppm", f.attempt, f.score_ppm);
            let runs_beside = decided.is_none() && state.copy == Some(f);
            let winner = decided.or_else(|| state.lease.map(|lease| lease.epoch));
            let superseded = winner.is_some_and(|winner| winner != f.epoch) && !runs_beside;
            ("leased", Some(f.by), Some(f.epoch), text, superseded)
        }
        Fact::Closed(f) => {
            let text = match &f.close {
                LeaseEnd::Finished(outcome) => match &outcome.error {
                    None => format!("completed in {} ms", outcome.run.as_ms()),
                    Some((class, message)) => format!("{class}: {message}"),
                },
                LeaseEnd::Released(why) => AttemptEnd::from(*why).outcome().to_owned(),
            };
            ("closed", Some(f.by), Some(f.epoch), text, is_late(f, state))
        }
        Fact::CancelAsked(f) => ("cancel_asked", Some(f.by), None, String::new(), false),
        // The new round has displaced the decision itself.
        Fact::Reopened(f) if overtakes(f, record) => {
            let text = "completed, but a later attempt counts".to_owned();
            ("settled", holder(record, f.epoch), Some(f.epoch), text, true)
        }
        Fact::Reopened(f) => ("reopened", Some(f.by), None, format!("round {}", f.round), false),
        Fact::DepDone(f) => ("dep_done", Some(f.by), None, format!("{} {}", f.dep, f.status), false),
        Fact::Settled(f) => {
            let text = match &f.verdict {
                TaskVerdict::Failed { class, message, .. } => format!("failed, {class}: {message}"),
                verdict => verdict.status().to_string(),
            };
            ("settled", Some(f.by), f.verdict.epoch(), text, state.settled != Some(f))
        }
        Fact::Committed(f) => {
            let is_told = state.committed == Some(f);
            let by = state.marker().filter(|_| is_told).map_or(f.by, |(marker, _)| marker);
            ("stable", Some(by), None, format!("on {} disks", f.disks), !is_told)
        }
        Fact::Unknown { .. } if removed_round(fact).is_some() => ("files_removed", None, None, String::new(), false),
        Fact::Unknown { kind, body } => ("unknown", None, None, format!("kind {kind}, {} bytes", body.len()), false),
    };

    let to = match fact {
        Fact::Leased(lease) => Some(lease.to),
        _ => None,
    };
    let at_wall_ms = match fact {
        Fact::Submitted(f) => Some(f.wall_ms),
        // The time of the grant is not recorded; the start of the attempt is known from its end.
        Fact::Leased(f) => record.outcome(f.epoch).map(|outcome| outcome.started_wall_ms),
        Fact::Closed(f) => ended_wall_ms(f),
        _ => None,
    };

    HistoryRow {
        fact: name,
        at_wall_ms: at_wall_ms.filter(|ms| *ms > 0),
        by,
        to,
        epoch,
        attempt: None,
        text,
        cause: cause(fact).map(CodedReason::from),
        superseded,
    }
}

fn cause(fact: &Fact) -> Option<ReasonKind> {
    match fact {
        Fact::Leased(f) => {
            Some(ReasonKind::Assigned { attempt: f.attempt, is_copy: f.copy_of.is_some(), score_ppm: f.score_ppm })
        }
        Fact::Closed(ClosedFact { close: LeaseEnd::Released(why), .. }) => {
            Some(ReasonKind::AttemptEnded { how: (*why).into() })
        }
        Fact::Committed(f) => Some(ReasonKind::Stored { disks: f.disks }),
        _ => None,
    }
}
