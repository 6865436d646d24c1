//! Lists every lease of a task and its result.

use crate::driver::attempt_phases::AttemptPhases;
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

/// The attempts of an ended task that may have run and do not count; `None` if there are none, and memory was enough.
pub(super) fn repetitions(view: SchedulerView<'_>, record: &FactRecord) -> Option<ReasonKind> {
    let lacked_memory = record.resolve().outcome.is_some_and(AttemptOutcome::is_out_of_memory);
    let settled = record.resolve().settled.filter(|_| lacked_memory || leases(record).nth(1).is_some())?;
    let all = attempt_leases(record);
    let counted = settled.verdict.epoch().or(all.last().map(|lease| lease.epoch));
    let was_suspended = record.resolve().outcome.is_some_and(|it| !AttemptPhases::of(it).suspensions.is_empty());

    let mut attempts = Vec::new();
    for (at, lease) in all.iter().enumerate().filter(|(_, lease)| Some(lease.epoch) != counted) {
        let is_copied = all.iter().any(|other| other.copy_of == Some(lease.epoch));
        let is_retried =
            all.get(at + 1).is_some_and(|next| next.attempt != lease.attempt || record.resolve().floor >= lease.epoch);
        let (cause, message) = match close_of(lease, record).map(|closed| &closed.close) {
            Some(LeaseEnd::Released(ReleaseReason::Refused { .. } | ReleaseReason::Stale)) => continue,
            Some(LeaseEnd::Finished(outcome)) if !outcome.has_started() => continue,
            Some(LeaseEnd::Finished(outcome @ AttemptOutcome { error: Some((_, message)), .. })) => {
                let unmarked = if is_retried { RerunCause::RetrySetting } else { RerunCause::FailureInJob };
                (outcome.cause().unwrap_or(unmarked), message.as_str())
            }
            _ if lease.copy_of.is_some() && was_suspended => {
                (RerunCause::SlowDevice, "it stood in while the command was suspended")
            }
            _ if lease.copy_of.is_some() => (RerunCause::SlowDevice, "another device seemed late, but was first"),
            Some(LeaseEnd::Finished(_)) if is_copied => {
                (RerunCause::SlowResults, "its results were late, so another device took over")
            }
            Some(LeaseEnd::Released(ReleaseReason::Drained)) if is_copied => {
                (RerunCause::SlowDevice, "it was interrupted, so another device took over")
            }
            _ if is_copied => (RerunCause::SlowDevice, "it was late, so another device took over"),
            Some(LeaseEnd::Released(why)) => (RerunCause::LostDevice, AttemptEnd::from(*why).words()),
            _ => (RerunCause::LostDevice, AttemptEnd::Lost.words()),
        };

        let device = crate::software::driver::record_of(view, lease.to)
            .map_or_else(|| lease.to.to_string(), |record| record.capacity.name.clone());
        Repetition::new(cause, &device, message).add_to(&mut attempts);
    }
    if lacked_memory {
        return Some(ReasonKind::LackedMemory { attempts });
    }
    (!attempts.is_empty()).then_some(ReasonKind::RanAgain { attempts })
}

/// One for each lease, but a lease under which the attempt of the one before goes on is no attempt of its own.
pub(super) fn attempt_leases(record: &FactRecord) -> Vec<LeasedFact> {
    let decided = record.decided_lease();
    let mut leases: Vec<_> = leases(record).chain(&decided).collect();
    leases.sort_by_key(|lease| lease.epoch);
    leases.dedup();
    let next = leases.iter().skip(1).map(|lease| Some(*lease)).chain([None]);
    let goes_on = |lease: &LeasedFact, next: Option<&LeasedFact>| {
        next.is_some_and(|next| next.continues(lease)) && close_of(lease, record).is_none()
    };
    leases.iter().zip(next).filter(|(lease, next)| !goes_on(lease, *next)).map(|(lease, _)| **lease).collect()
}

/// The device that received a lease.
pub(in crate::driver) fn holder(record: &FactRecord, epoch: Epoch) -> Option<DeviceId> {
    leases(record).copied().chain(record.decided_lease()).find(|lease| lease.epoch == epoch).map(|lease| lease.to)
}

/// Returns whether an outcome came after the task had been decided otherwise. Uses the holders' clocks, which is
/// precise enough for display.
pub(super) fn is_late(closed: &ClosedFact, state: &ResolvedState<'_>) -> bool {
    let LeaseEnd::Finished(own) = &closed.close else { return false };
    match state.settled.map(|settled| &settled.verdict) {
        None => false,
        Some(TaskVerdict::Cancelled) => true,
        Some(verdict) => {
            verdict.epoch() != Some(closed.epoch)
                && state.outcome.is_some_and(|decided| own.finished_wall_ms > decided.finished_wall_ms)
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
        started_wall_ms: finished.map(|o| o.started_wall_ms).or_else(|| live.and_then(|live| live.started_wall_ms)),
        finished_wall_ms: finished.map(|outcome| outcome.finished_wall_ms),
        outcome: outcome.to_owned(),
        late: closed.is_some_and(|closed| is_late(closed, state)),
        beside: lease.copy_of,
    }
}
