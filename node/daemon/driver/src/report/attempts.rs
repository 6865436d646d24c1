//! Lists every lease of a task and its result.

use crate::attempts::attempt_phases::AttemptPhases;
use rc_node_model::reasons::{AttemptEnd, ReasonKind, Repetition};
use rc_node_model::reports::AttemptReport;
use rc_node_model::states::OpenAttempt;
use rc_scheduler::{
    AttemptOutcome, ClosedFact, DeviceId, Epoch, Fact, FactRecord, LeaseEnd, LeasedFact, LiveState, ReleaseReason,
    RerunCause, ResolvedState, SchedulerView, Status, TaskVerdict,
};

/// All attempts, the oldest first.
pub(super) fn attempts(record: &FactRecord, state: &ResolvedState<'_>, live: Option<&LiveState>) -> Vec<AttemptReport> {
    attempt_leases(record).iter().map(|lease| attempt(lease, record, state, live)).collect()
}

/// The note about the attempts of an ended task that may have run but do not count. `None` if there are no such
/// attempts and the task did not run out of memory.
pub(super) fn repetitions(view: SchedulerView<'_>, record: &FactRecord) -> Option<ReasonKind> {
    let state = record.resolve();
    let settled = state.settled?;
    let lacked_memory = state.outcome.is_some_and(AttemptOutcome::is_out_of_memory);
    let has_several_leases = || leases(record).nth(1).is_some();
    if !lacked_memory && !has_several_leases() {
        return None;
    }

    let all = attempt_leases(record);
    // The attempt that the decision names counts. If it names none, the last attempt does.
    let counted = settled.verdict.epoch().or(all.last().map(|lease| lease.epoch));
    let was_suspended = state.outcome.is_some_and(|outcome| !AttemptPhases::suspensions_of(outcome).is_empty());

    let mut attempts = Vec::new();
    for (index, lease) in all.iter().enumerate().filter(|(_, lease)| Some(lease.epoch) != counted) {
        let next = all.get(index + 1);
        let discarded = DiscardedAttempt {
            end: close_of(lease, record).map(|closed| &closed.close),
            is_copy: lease.copy_of.is_some(),
            is_copied: all.iter().any(|other| other.copy_of == Some(lease.epoch)),
            is_retried: next.is_some_and(|next| next.attempt != lease.attempt || state.floor >= lease.epoch),
            was_suspended,
        };
        let Some((cause, message)) = discarded.cause_and_message() else { continue };

        let device = crate::report::record_of(view, lease.to)
            .map_or_else(|| lease.to.to_string(), |record| record.capacity.name.clone());
        Repetition::new(cause, &device, message).add_to(&mut attempts);
    }

    if lacked_memory {
        return Some(ReasonKind::LackedMemory { attempts });
    }
    (!attempts.is_empty()).then_some(ReasonKind::RanAgain { attempts })
}

/// An attempt of an ended task that does not count.
struct DiscardedAttempt<'a> {
    /// `None` if the holder never reported an end.
    end: Option<&'a LeaseEnd>,
    /// The attempt is a copy of another one.
    is_copy: bool,
    /// Another attempt is a copy of this one.
    is_copied: bool,
    /// The next lease has another attempt number, or this lease belongs to an earlier round.
    is_retried: bool,
    /// The attempt that counts was suspended at some time.
    was_suspended: bool,
}

impl<'a> DiscardedAttempt<'a> {
    /// Why the task ran more than once; `None` if this attempt never started.
    fn cause_and_message(&self) -> Option<(RerunCause, &'a str)> {
        Some(match self.end {
            Some(LeaseEnd::Released(ReleaseReason::Refused { .. } | ReleaseReason::Stale)) => return None,
            Some(LeaseEnd::Finished(outcome)) if !outcome.has_started() => return None,
            Some(LeaseEnd::Finished(outcome @ AttemptOutcome { error: Some((_, message)), .. })) => {
                let default_cause = if self.is_retried { RerunCause::RetrySetting } else { RerunCause::FailureInJob };
                (outcome.cause().unwrap_or(default_cause), message.as_str())
            }
            _ if self.is_copy && self.was_suspended => {
                (RerunCause::SlowDevice, "it stood in while the command was suspended")
            }
            _ if self.is_copy => (RerunCause::SlowDevice, "another device seemed late, but was first"),
            Some(LeaseEnd::Finished(_)) if self.is_copied => {
                (RerunCause::SlowResults, "its results were late, so another device took over")
            }
            Some(LeaseEnd::Released(ReleaseReason::Drained)) if self.is_copied => {
                (RerunCause::SlowDevice, "it was interrupted, so another device took over")
            }
            _ if self.is_copied => (RerunCause::SlowDevice, "it was late, so another device took over"),
            Some(LeaseEnd::Released(ReleaseReason::Superseded)) => {
                (RerunCause::LostDevice, "it was stopped for the attempt on another device")
            }
            Some(LeaseEnd::Released(why)) => (RerunCause::LostDevice, AttemptEnd::from(*why).words()),
            _ => (RerunCause::LostDevice, AttemptEnd::Lost.words()),
        })
    }
}

/// One lease for each attempt, ordered by epoch. If an attempt continues under a new lease, only the new lease is
/// listed.
pub(super) fn attempt_leases(record: &FactRecord) -> Vec<LeasedFact> {
    let decided = record.decided_lease();
    let mut leases: Vec<_> = leases(record).chain(&decided).collect();
    leases.sort_by_key(|lease| lease.epoch);
    leases.dedup();

    let mut attempts = Vec::new();
    for (index, &lease) in leases.iter().enumerate() {
        let later = &leases[index + 1..];
        let goes_on =
            later.first().is_some_and(|next| next.continues(lease)) || later.iter().any(|it| keeps(it, lease));
        if !goes_on || close_of(lease, record).is_some() {
            attempts.push(*lease);
        }
    }
    attempts
}

/// Whether the holder of an open lease has kept its attempt under a later one (rules 27c, 27h). An attempt that had ended
/// would have closed its lease, unless the node was started again.
fn keeps(later: &LeasedFact, earlier: &LeasedFact) -> bool {
    later.copy_of.or(earlier.copy_of).is_none()
        && (later.by, later.to, later.to_inc.boots) == (earlier.to, earlier.to, earlier.to_inc.boots)
        && (later.attempt, later.losses) == (earlier.attempt, earlier.losses.saturating_add(1))
}

/// The device that received a lease.
pub(crate) fn holder(record: &FactRecord, epoch: Epoch) -> Option<DeviceId> {
    leases(record).copied().chain(record.decided_lease()).find(|lease| lease.epoch == epoch).map(|lease| lease.to)
}

/// Returns whether an outcome came after the task had been decided otherwise. Uses the holders' clocks, which is
/// precise enough for display.
pub(super) fn is_late(closed: &ClosedFact, state: &ResolvedState<'_>) -> bool {
    let LeaseEnd::Finished(outcome) = &closed.close else { return false };
    match state.settled.map(|settled| &settled.verdict) {
        None => false,
        Some(TaskVerdict::Cancelled) => true,
        Some(verdict) => {
            verdict.epoch() != Some(closed.epoch)
                && state.outcome.is_some_and(|decided| outcome.finished_wall_ms > decided.finished_wall_ms)
        }
    }
}

fn leases(record: &FactRecord) -> impl Iterator<Item = &LeasedFact> {
    record.facts().filter_map(|fact| match fact {
        Fact::Leased(lease) => Some(lease),
        _ => None,
    })
}

pub(super) fn close_of<'a>(lease: &LeasedFact, record: &'a FactRecord) -> Option<&'a ClosedFact> {
    record.facts().find_map(|fact| match fact {
        Fact::Closed(closed) if closed.epoch == lease.epoch && closed.by == lease.to => Some(closed),
        _ => None,
    })
}

fn attempt(
    lease: &LeasedFact,
    record: &FactRecord,
    state: &ResolvedState<'_>,
    live: Option<&LiveState>,
) -> AttemptReport {
    let closed = close_of(lease, record);
    let finished: Option<&AttemptOutcome> = closed.and_then(|closed| match &closed.close {
        LeaseEnd::Finished(outcome) => Some(outcome).filter(|outcome| !outcome.waits_for_data()),
        LeaseEnd::Released(_) => None,
    });
    let live = live.filter(|live| live.epoch == lease.epoch);
    let is_current = [state.lease, state.copy].into_iter().flatten().any(|current| current.epoch == lease.epoch)
        && state.settled.is_none();

    let outcome = match closed.map(|closed| &closed.close) {
        Some(LeaseEnd::Finished(outcome)) if outcome.waits_for_data() => AttemptEnd::NoData.outcome(),
        Some(LeaseEnd::Finished(outcome)) => {
            outcome.error.as_ref().map_or(Status::Completed.word(), |(class, _)| class.word())
        }
        Some(LeaseEnd::Released(why)) => AttemptEnd::from(*why).outcome(),
        None if !is_current => AttemptEnd::Lost.outcome(),
        None if live.is_some_and(|live| live.started_wall_ms.is_some()) => OpenAttempt::Running.word(),
        None => OpenAttempt::Assigned.word(),
    };

    AttemptReport {
        epoch: lease.epoch,
        attempt: lease.attempt,
        device: lease.to,
        guardian: lease.by,
        started_wall_ms: finished
            .map(|outcome| outcome.started_wall_ms)
            .or_else(|| live.and_then(|live| live.started_wall_ms)),
        finished_wall_ms: finished.map(|outcome| outcome.finished_wall_ms),
        outcome: outcome.to_owned(),
        late: closed.is_some_and(|closed| is_late(closed, state)),
        beside: lease.copy_of,
    }
}
