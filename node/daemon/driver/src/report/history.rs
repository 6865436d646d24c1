//! Lists a task's facts in causal order, and adds losses that follow from missing facts.
//!
//! A new *round* begins when an ended task is retried. A *term* is the tenure of one coordinator, and forms the upper 32
//! bits of the epochs of its leases.

use super::attempts::{attempts, holder, is_late};
use crate::attempts::attempt_phases::AttemptPhases;
use rc_node_base::units::show_duration;
use rc_node_model::reasons::{AttemptEnd, CodedReason, ReasonKind};
use rc_node_model::reports::{AttemptReport, HistoryRow};
use rc_node_model::states::OpenAttempt;
use rc_node_model::task::removal::removed_round;
use rc_scheduler::{
    AttemptOutcome, ClosedFact, CommittedFact, DeviceId, Epoch, Fact, FactRecord, LeaseEnd, LeasedFact, ReopenedFact,
    ResolvedState, SettledFact, TaskVerdict,
};
use std::time::Duration;

/// All facts, in causal order as far as they show it.
pub(crate) fn history(record: &FactRecord) -> Vec<HistoryRow> {
    let state = record.resolve();
    let mut facts: Vec<_> = record.facts().collect();
    let rounds = RoundBounds::of(&facts);
    facts.sort_by_key(|fact| (rounds.sort_key(fact), fact.key()));
    // If a later attempt overtakes a result, several devices may each begin a new round for that. One row is enough.
    facts.dedup_by(|one, other| match (one, other) {
        (Fact::Reopened(one), Fact::Reopened(other)) => one.epoch == other.epoch && overtakes(one, record),
        _ => false,
    });

    let mut rows = Vec::new();
    for fact in &facts {
        let key = rounds.sort_key(fact);
        rows.extend(suspension_rows(fact).into_iter().map(|row| (key, row)));
        rows.push((key, row(fact, record, &state)));
    }
    for attempt in attempts(record, &state, None) {
        if attempt.outcome == AttemptEnd::Lost.outcome() {
            rows.push((rounds.lease_end_key(attempt.epoch, None), loss(&attempt)));
        }
    }
    rows.sort_by_key(|(key, _)| *key);

    rows.into_iter().map(|(_, row)| HistoryRow { attempt: attempt_number(&facts, row.epoch), ..row }).collect()
}

/// The number of the attempt whose lease has this epoch.
fn attempt_number(facts: &[&Fact], epoch: Option<Epoch>) -> Option<u32> {
    facts.iter().find_map(|fact| match fact {
        Fact::Leased(lease) if Some(lease.epoch) == epoch => Some(lease.attempt),
        _ => None,
    })
}

/// Whether a round began because a later attempt overtook a result, and not because somebody retried the task.
fn overtakes(reopened: &ReopenedFact, record: &FactRecord) -> bool {
    record.outcome(reopened.epoch).is_some_and(AttemptOutcome::is_ok)
        && record.resolve().fence.is_some_and(|lease| lease.epoch > reopened.epoch)
}

/// The row for a lost attempt, which is known only because its end is missing.
fn loss(attempt: &AttemptReport) -> HistoryRow {
    let text = "its end was never reported".to_owned();
    HistoryRow { epoch: Some(attempt.epoch), ..plain_row(OpenAttempt::Lost.word(), Some(attempt.device), text) }
}

/// The rows for the suspensions that the end of an attempt lists.
fn suspension_rows(fact: &Fact) -> Vec<HistoryRow> {
    let Fact::Closed(ClosedFact { close: LeaseEnd::Finished(outcome), by, epoch, .. }) = fact else {
        return Vec::new();
    };

    let mut rows = Vec::new();
    for suspension in AttemptPhases::suspensions_of(outcome) {
        let length = show_duration(Duration::from_millis(suspension.length_ms()));
        let row = plain_row("suspended", Some(*by), format!("for {length}: {}", suspension.why));
        rows.push(HistoryRow { at_wall_ms: Some(suspension.from_ms), epoch: Some(*epoch), ..row });
    }
    rows
}

/// The beginning and end of a task's rounds, as far as its facts show them.
struct RoundBounds<'a> {
    /// The retries. Each has the round that it begins, and the highest epoch before that round.
    retries: Vec<&'a ReopenedFact>,
    settlements: Vec<&'a SettledFact>,
    /// The leases that are copies of other leases.
    copies: Vec<&'a LeasedFact>,
}

/// The position of a row in the history. The fields are compared in this order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct HistorySortKey {
    round: u32,
    /// The epoch of an attempt, or the end of a term.
    epoch: u64,
    /// The order among the facts of one epoch. In an attempt, 0 is its lease, 1 the lease of a copy, and 2 an end. At the
    /// end of a term, 0 is a request to cancel, 1 the settlement, and 2 its commit. In epoch 0, the submit or the retry
    /// is 0, and the end of a dependency is 1.
    step: u8,
    /// Orders the ends of an attempt and its copy.
    ended_wall_ms: u64,
}

impl HistorySortKey {
    const fn new(round: u32, epoch: u64, step: u8) -> Self {
        Self { round, epoch, step, ended_wall_ms: 0 }
    }
}

impl<'a> RoundBounds<'a> {
    fn of(facts: &[&'a Fact]) -> Self {
        let mut bounds = Self { retries: Vec::new(), settlements: Vec::new(), copies: Vec::new() };
        for fact in facts {
            match fact {
                Fact::Reopened(reopened) => bounds.retries.push(reopened),
                Fact::Settled(settled) => bounds.settlements.push(settled),
                Fact::Leased(lease) if lease.copy_of.is_some() => bounds.copies.push(lease),
                _ => {}
            }
        }
        bounds
    }

    /// The position at which the attempt of a lease starts. A copy belongs to the attempt that it copies.
    fn attempt_key(&self, epoch: Epoch) -> HistorySortKey {
        let earlier_retries = self.retries.iter().filter(|retry| retry.epoch < epoch);
        let round = earlier_retries.map(|retry| retry.round).max().unwrap_or(0);
        let original = self.copies.iter().find(|copy| copy.epoch == epoch).and_then(|copy| copy.copy_of);
        HistorySortKey::new(round, original.unwrap_or(epoch).0, 0)
    }

    /// The position of a lease's end. An end without a time comes last: the attempt was lost, or was stopped because
    /// its copy or its original had ended.
    fn lease_end_key(&self, epoch: Epoch, at_wall_ms: Option<u64>) -> HistorySortKey {
        HistorySortKey { step: 2, ended_wall_ms: at_wall_ms.unwrap_or(u64::MAX), ..self.attempt_key(epoch) }
    }

    /// Attempts are ordered by epoch, and an epoch starts with its term. The leases of an attempt and its copy come
    /// before their ends.
    fn sort_key(&self, fact: &Fact) -> HistorySortKey {
        let mut settlements = self.settlements.iter().copied();
        match fact {
            Fact::Submitted(_) => HistorySortKey::new(0, 0, 0),
            Fact::DepDone(_) => HistorySortKey::new(0, 0, 1),
            Fact::Reopened(reopened) => HistorySortKey::new(reopened.round, 0, 0),
            Fact::Leased(lease) => {
                HistorySortKey { step: u8::from(lease.copy_of.is_some()), ..self.attempt_key(lease.epoch) }
            }
            Fact::Closed(closed) => self.lease_end_key(closed.epoch, ended_wall_ms(closed)),
            // The time of a cancel request is not recorded, but it came before the end that it led to.
            Fact::CancelAsked(cancel) => {
                let epochs = settlements.filter(|settled| settled.round == cancel.round).map(settlement_epoch);
                HistorySortKey::new(cancel.round, epochs.max().unwrap_or(u64::MAX), 0)
            }
            Fact::Settled(settled) => HistorySortKey::new(settled.round, settlement_epoch(settled), 1),
            Fact::Committed(commit) => {
                let settled = settlements.find(|settled| is_commit_of(commit, settled));
                HistorySortKey::new(commit.round, settled.map_or(u64::MAX, settlement_epoch), 2)
            }
            // These facts, such as the removal of the files, come last.
            Fact::Unknown { .. } => HistorySortKey::new(u32::MAX, 0, 0),
        }
    }
}

/// The epoch at which a settlement is listed: the end of a term. A settlement follows the leases of its own term. It
/// also follows the leases of the term in which the chosen lease was granted, because a holder settles outside of any
/// term (`SettledFact::BY_HOLDER`).
fn settlement_epoch(settled: &SettledFact) -> u64 {
    let term = settled.verdict.epoch().map_or(settled.term, |epoch| settled.term.max(epoch.term()));
    (u64::from(term) << 32) | u64::from(u32::MAX)
}

fn is_commit_of(commit: &CommittedFact, settled: &SettledFact) -> bool {
    settled.round == commit.round && settled.term == commit.term && settled.by == commit.by
}

/// When an attempt ended by itself.
fn ended_wall_ms(closed: &ClosedFact) -> Option<u64> {
    match &closed.close {
        LeaseEnd::Finished(outcome) => Some(outcome.finished_wall_ms).filter(|ms| *ms > 0),
        LeaseEnd::Released(_) => None,
    }
}

fn row(fact: &Fact, record: &FactRecord, state: &ResolvedState<'_>) -> HistoryRow {
    let row = match fact {
        Fact::Submitted(submitted) => HistoryRow {
            at_wall_ms: Some(submitted.wall_ms),
            ..plain_row("submitted", Some(submitted.by), format!("{} bytes of payload", submitted.payload.len()))
        },
        Fact::Leased(lease) => leased_row(lease, record, state),
        Fact::Closed(closed) => closed_row(closed, state),
        Fact::CancelAsked(cancel) => plain_row("cancel_asked", Some(cancel.by), String::new()),
        // The new round has displaced the settlement from the record, so this row stands in for it.
        Fact::Reopened(reopened) if overtakes(reopened, record) => HistoryRow {
            epoch: Some(reopened.epoch),
            superseded: true,
            ..plain_row("settled", holder(record, reopened.epoch), "completed, but a later attempt counts".to_owned())
        },
        Fact::Reopened(reopened) => plain_row("reopened", Some(reopened.by), format!("round {}", reopened.round)),
        Fact::DepDone(done) => plain_row("dep_done", Some(done.by), format!("{} {}", done.dep, done.status)),
        Fact::Settled(settled) => settled_row(settled, state),
        Fact::Committed(commit) => committed_row(commit, state),
        Fact::Unknown { .. } if removed_round(fact).is_some() => plain_row("files_removed", None, String::new()),
        Fact::Unknown { kind, body } => plain_row("unknown", None, format!("kind {kind}, {} bytes", body.len())),
    };

    HistoryRow { at_wall_ms: row.at_wall_ms.filter(|ms| *ms > 0), cause: cause(fact).map(CodedReason::from), ..row }
}

/// A row without a time or a lease.
const fn plain_row(fact: &'static str, by: Option<DeviceId>, text: String) -> HistoryRow {
    HistoryRow {
        fact,
        at_wall_ms: None,
        by,
        to: None,
        epoch: None,
        attempt: None,
        text,
        cause: None,
        superseded: false,
    }
}

fn leased_row(lease: &LeasedFact, record: &FactRecord, state: &ResolvedState<'_>) -> HistoryRow {
    let copy = if lease.copy_of.is_some() { "copy beside " } else { "" };
    let text = format!("{copy}attempt {}, score {} ppm", lease.attempt, lease.score_ppm);

    let decided = state.settled.and_then(|settled| settled.verdict.epoch());
    let is_running_copy = decided.is_none() && state.copy == Some(lease);
    let winner = decided.or_else(|| state.lease.map(|current| current.epoch));

    HistoryRow {
        // The time of the grant is not recorded; the start of the attempt is known from its end.
        at_wall_ms: record.outcome(lease.epoch).map(|outcome| outcome.started_wall_ms),
        to: Some(lease.to),
        epoch: Some(lease.epoch),
        superseded: winner.is_some_and(|winner| winner != lease.epoch) && !is_running_copy,
        ..plain_row("leased", Some(lease.by), text)
    }
}

fn closed_row(closed: &ClosedFact, state: &ResolvedState<'_>) -> HistoryRow {
    let text = match &closed.close {
        LeaseEnd::Finished(outcome) => match &outcome.error {
            None => format!("completed in {} ms", outcome.run.as_ms()),
            Some((class, message)) => format!("{class}: {message}"),
        },
        LeaseEnd::Released(why) => AttemptEnd::from(*why).outcome().to_owned(),
    };
    HistoryRow {
        at_wall_ms: ended_wall_ms(closed),
        epoch: Some(closed.epoch),
        superseded: is_late(closed, state),
        ..plain_row("closed", Some(closed.by), text)
    }
}

fn settled_row(settled: &SettledFact, state: &ResolvedState<'_>) -> HistoryRow {
    let text = match &settled.verdict {
        TaskVerdict::Failed { class, message, .. } => format!("failed, {class}: {message}"),
        verdict => verdict.status().to_string(),
    };
    HistoryRow {
        epoch: settled.verdict.epoch(),
        superseded: state.settled != Some(settled),
        ..plain_row("settled", Some(settled.by), text)
    }
}

fn committed_row(commit: &CommittedFact, state: &ResolvedState<'_>) -> HistoryRow {
    let is_current = state.committed == Some(commit);
    // The row names the device that commits the current decision, which is not the holder even if the holder decided.
    let by = match state.marker() {
        Some((committer, _)) if is_current => committer,
        _ => commit.by,
    };
    HistoryRow { superseded: !is_current, ..plain_row("stable", Some(by), format!("on {} disks", commit.disks)) }
}

fn cause(fact: &Fact) -> Option<ReasonKind> {
    match fact {
        Fact::Leased(lease) => Some(ReasonKind::Assigned {
            attempt: lease.attempt,
            is_copy: lease.copy_of.is_some(),
            score_ppm: lease.score_ppm,
        }),
        Fact::Closed(ClosedFact { close: LeaseEnd::Released(why), .. }) => {
            Some(ReasonKind::AttemptEnded { how: (*why).into() })
        }
        Fact::Committed(commit) => Some(ReasonKind::Stored { disks: commit.disks }),
        _ => None,
    }
}
