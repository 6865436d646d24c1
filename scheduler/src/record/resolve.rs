//! Derives a task's state from its facts alone: never from which devices are online, never from a clock.

use super::{
    AttemptOutcome, ClosedFact, CommittedFact, Fact, FactKey, FactRecord, LeaseEnd, LeasedFact, SettledFact, SlotSet,
    SubmittedFact, TaskVerdict,
};
use crate::id::{DeviceId, Epoch, Incarnation, Term};
use crate::task::{ErrorClass, Status};

/// The state of a task according to its facts.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct ResolvedState<'a> {
    /// How often the task was retried after it had ended.
    pub round: u32,
    /// The highest lease of all rounds. Its epoch is the highest fencing token so far, and the next lease has to be
    /// above it.
    pub fence: Option<&'a LeasedFact>,
    /// The highest lease of earlier rounds; zero if there was none.
    pub floor: Epoch,
    /// The request. If several devices accepted the task, this is the fact of the device with the smallest id.
    pub submitted: Option<&'a SubmittedFact>,
    /// The highest lease of this round that is not a copy.
    pub lease: Option<&'a LeasedFact>,
    /// The holder's close of that lease.
    pub closed: Option<&'a ClosedFact>,
    /// The copy of that lease; the highest, if there are several. Copies of other leases do not count.
    pub copy: Option<&'a LeasedFact>,
    /// The holder's close of the copy.
    pub copy_closed: Option<&'a ClosedFact>,
    /// The successful outcome of the lowest lease.
    pub good: Option<(Epoch, &'a AttemptOutcome)>,
    /// The decision of this round. A committed decision wins over others, and then the highest term wins.
    pub settled: Option<&'a SettledFact>,
    /// The commit of that decision, if it may be reported.
    pub committed: Option<&'a CommittedFact>,
    /// The outcome that the decision names.
    pub outcome: Option<&'a AttemptOutcome>,
    /// Whether the task was cancelled in this round.
    pub cancel_asked: bool,
}

/// The slots of the facts in a [`ResolvedState`]. The state is read far more often than the record changes, so the
/// slots are determined at each change.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct ResolvedSlots {
    pub(super) all: SlotSet,
    pub(super) all_submitted: SlotSet,
    /// No kind of fact occurs twice, and the task was not retried: such a record is in normal form.
    pub(super) is_plain: bool,
    round: u32,
    floor: Epoch,
    fence: Option<u8>,
    submitted: Option<u8>,
    lease: Option<u8>,
    closed: Option<u8>,
    copy: Option<u8>,
    copy_closed: Option<u8>,
    good: Option<u8>,
    settled: Option<u8>,
    committed: Option<u8>,
    outcome: Option<u8>,
    cancel_asked: bool,
}

impl ResolvedSlots {
    /// Stores `slot` in each field whose counterpart in `state` refers to this fact.
    fn note_roles(&mut self, state: &ResolvedState<'_>, slot: usize, fact: &Fact) {
        let slot = Some(slot as u8);
        match fact {
            Fact::Submitted(f) if is_same(state.submitted, f) => self.submitted = slot,
            Fact::Leased(f) => {
                if is_same(state.lease, f) {
                    self.lease = slot;
                }
                if is_same(state.fence, f) {
                    self.fence = slot;
                }
                if is_same(state.copy, f) {
                    self.copy = slot;
                }
            }
            Fact::Settled(f) if is_same(state.settled, f) => self.settled = slot,
            Fact::Committed(f) if is_same(state.committed, f) => self.committed = slot,
            Fact::Closed(f) => {
                if is_same(state.closed, f) {
                    self.closed = slot;
                }
                if is_same(state.copy_closed, f) {
                    self.copy_closed = slot;
                }
                if let LeaseEnd::Finished(outcome) = &f.close {
                    if is_same(state.good.map(|(_, good)| good), outcome) {
                        self.good = slot;
                    }
                    if is_same(state.outcome, outcome) {
                        self.outcome = slot;
                    }
                }
            }
            _ => {}
        }
    }
}

/// Whether `chosen` refers to this very value, and not just to an equal one.
fn is_same<T>(chosen: Option<&T>, value: &T) -> bool {
    chosen.is_some_and(|chosen| core::ptr::eq(chosen, value))
}

/// The lease and the outcome, if the fact says that an attempt has finished.
#[inline]
fn finished_attempt(fact: Option<&Fact>) -> Option<(Epoch, &AttemptOutcome)> {
    match fact {
        Some(Fact::Closed(ClosedFact { epoch, close: LeaseEnd::Finished(outcome), .. })) => Some((*epoch, outcome)),
        _ => None,
    }
}

impl FactRecord {
    /// The task's state; rules 10 to 12.
    #[must_use]
    // Most callers read one or two fields, and then only these facts are fetched from memory.
    #[inline(always)]
    pub fn resolve(&self) -> ResolvedState<'_> {
        let found = &self.resolved;
        let at = |slot: Option<u8>| slot.and_then(|slot| self.get(slot.into()));

        ResolvedState {
            round: found.round,
            floor: found.floor,
            fence: if let Some(Fact::Leased(f)) = at(found.fence) { Some(f) } else { None },
            submitted: if let Some(Fact::Submitted(f)) = at(found.submitted) { Some(f) } else { None },
            lease: if let Some(Fact::Leased(f)) = at(found.lease) { Some(f) } else { None },
            closed: if let Some(Fact::Closed(f)) = at(found.closed) { Some(f) } else { None },
            copy: if let Some(Fact::Leased(f)) = at(found.copy) { Some(f) } else { None },
            copy_closed: if let Some(Fact::Closed(f)) = at(found.copy_closed) { Some(f) } else { None },
            good: finished_attempt(at(found.good)),
            settled: if let Some(Fact::Settled(f)) = at(found.settled) { Some(f) } else { None },
            committed: if let Some(Fact::Committed(f)) = at(found.committed) { Some(f) } else { None },
            outcome: finished_attempt(at(found.outcome)).map(|(_, outcome)| outcome),
            cancel_asked: found.cancel_asked,
        }
    }

    /// Recomputes the state. Must be called whenever the facts have changed.
    pub(super) fn recompute(&mut self) {
        let state = self.derive_state();
        let mut found = ResolvedSlots {
            round: state.round,
            floor: state.floor,
            cancel_asked: state.cancel_asked,
            is_plain: true,
            ..ResolvedSlots::default()
        };

        let mut seen_kinds = [false; FactKey::KINDS];
        for (slot, fact) in self.slots() {
            found.all |= 1 << slot;
            if matches!(fact, Fact::Submitted(_)) {
                found.all_submitted |= 1 << slot;
            }
            let is_kind_repeated = core::mem::replace(&mut seen_kinds[fact.kind()], true);
            found.is_plain &= !is_kind_repeated && !matches!(fact, Fact::Reopened(_));
            found.note_roles(&state, slot, fact);
        }

        self.resolved = found;
    }

    /// Derives the state from the facts.
    fn derive_state(&self) -> ResolvedState<'_> {
        let mut state = ResolvedState {
            round: 0,
            floor: Epoch(0),
            fence: None,
            submitted: None,
            lease: None,
            closed: None,
            copy: None,
            copy_closed: None,
            good: None,
            settled: None,
            committed: None,
            outcome: None,
            cancel_asked: false,
        };

        self.find_request_and_round(&mut state);
        self.find_current_leases(&mut state);
        self.find_closes_and_decision(&mut state);
        state.outcome = state.settled.and_then(|settled| settled.verdict.epoch()).and_then(|epoch| self.outcome(epoch));
        state
    }

    /// Sets `submitted`, `fence`, `round` and `floor`.
    fn find_request_and_round<'a>(&'a self, state: &mut ResolvedState<'a>) {
        for fact in self.facts() {
            match fact {
                Fact::Submitted(f) if state.submitted.is_none_or(|best| f.by < best.by) => state.submitted = Some(f),
                Fact::Leased(f) if state.fence.is_none_or(|best| f.epoch > best.epoch) => state.fence = Some(f),
                Fact::Reopened(f) => {
                    state.round = state.round.max(f.round);
                    state.floor = state.floor.max(f.epoch);
                }
                Fact::Submitted(_) | Fact::Leased(_) => {}
                // These are read later, when the round and its lease are known.
                Fact::Closed(_) | Fact::CancelAsked(_) | Fact::Settled(_) | Fact::Committed(_) => {}
                // Dependencies matter only to the coordinator.
                Fact::DepDone(_) | Fact::Unknown { .. } => {}
            }
        }
    }

    /// Sets `lease` and `copy`. Needs `floor`.
    fn find_current_leases<'a>(&'a self, state: &mut ResolvedState<'a>) {
        let originals = self.leases().filter(|lease| lease.epoch > state.floor && lease.copy_of.is_none());
        state.lease = originals.max_by_key(|lease| lease.epoch);

        if let Some(original) = state.lease {
            let copies =
                self.leases().filter(|lease| lease.copy_of == Some(original.epoch) && lease.epoch > original.epoch);
            state.copy = copies.max_by_key(|lease| lease.epoch);
        }
    }

    /// Sets `closed`, `copy_closed`, `good`, `cancel_asked`, `settled` and `committed`. Needs the round and its leases.
    fn find_closes_and_decision<'a>(&'a self, state: &mut ResolvedState<'a>) {
        let mut good: Option<&ClosedFact> = None;
        for fact in self.facts() {
            match fact {
                Fact::Closed(f) => {
                    let closes_lease = |l: &LeasedFact| l.epoch == f.epoch && l.to == f.by && l.to_inc == f.by_inc;
                    if state.lease.is_some_and(closes_lease) {
                        state.closed = Some(f);
                    } else if state.copy.is_some_and(closes_lease) {
                        state.copy_closed = Some(f);
                    }

                    if let LeaseEnd::Finished(outcome) = &f.close
                        && outcome.is_ok()
                        && good.is_none_or(|best| (f.epoch, f.by, f.by_inc) < (best.epoch, best.by, best.by_inc))
                    {
                        good = Some(f);
                        state.good = Some((f.epoch, outcome));
                    }
                }
                Fact::CancelAsked(f) if f.round == state.round => state.cancel_asked = true,
                Fact::Settled(f) if f.round == state.round => {
                    let committed = self.committed(f);
                    if state.prefers_decision(f, committed) {
                        state.settled = Some(f);
                        state.committed = committed;
                    }
                }
                _ => {}
            }
        }
    }

    /// Whether a decision is *marked* by a `Committed` fact, and so may have been reported.
    pub(crate) fn is_marked(&self, settled: &SettledFact) -> bool {
        self.committed(settled).is_some()
    }

    fn committed(&self, settled: &SettledFact) -> Option<&CommittedFact> {
        self.facts().find_map(|fact| match fact {
            Fact::Committed(f) if f.round == settled.round && f.term == settled.term && f.by == settled.by => Some(f),
            _ => None,
        })
    }

    /// The outcome of a lease, if it finished. A lease has several outcomes only if two hosts share a key. A success
    /// then wins over a failure, and after that the writer with the smallest id wins.
    #[must_use]
    pub fn outcome(&self, epoch: Epoch) -> Option<&AttemptOutcome> {
        let outcomes = self.facts().filter_map(|fact| match fact {
            Fact::Closed(ClosedFact { epoch: lease, by, by_inc, close: LeaseEnd::Finished(outcome) })
                if *lease == epoch =>
            {
                Some((!outcome.is_ok(), *by, *by_inc, outcome))
            }
            _ => None,
        });
        outcomes.min_by_key(|(bad, by, inc, _)| (*bad, *by, *inc)).map(|(.., outcome)| outcome)
    }
}

impl<'a> ResolvedState<'a> {
    /// Whether this decision, with its commit if it has one, wins over the decision that the state has so far.
    fn prefers_decision(&self, settled: &SettledFact, committed: Option<&CommittedFact>) -> bool {
        let Some(best) = self.settled else { return true };

        // A committed decision may have been reported, so it wins over an uncommitted one, which cannot have been.
        // `mine` is whether `settled` is committed, and `theirs` whether `best` is.
        match (committed.is_some(), self.committed.is_some()) {
            (mine, theirs) if mine != theirs => mine,
            _ => settled.beats(best),
        }
    }

    /// Whether the decision is known with its outcome and may be reported.
    #[must_use]
    #[inline]
    pub fn is_reportable(&self) -> bool {
        self.committed.is_some() && self.is_complete()
    }

    /// Whether the decision is known with its outcome.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        self.settled.is_some_and(|settled| settled.verdict.epoch().is_none() || self.outcome.is_some())
    }

    /// Whether the holder made the decision (rule 24b).
    #[must_use]
    pub fn is_decided_by_holder(&self) -> bool {
        self.settled.is_some_and(|settled| settled.term == SettledFact::BY_HOLDER)
    }

    /// The device, and its incarnation, that commits the decision once others have stored it: the coordinator that made
    /// it, or, for a holder's decision, the one that granted the lease.
    #[must_use]
    pub fn marker(&self) -> Option<(DeviceId, Incarnation)> {
        let settled = self.settled?;
        if !self.is_decided_by_holder() {
            return Some((settled.by, settled.by_inc));
        }
        self.lease
            .filter(|lease| settled.verdict == TaskVerdict::Result(lease.epoch))
            .map(|lease| (lease.by, lease.by_inc))
    }

    /// The lease that `device` may run: the current one or its copy, unless its holder has closed it.
    #[must_use]
    pub fn lease_to(&self, device: DeviceId) -> Option<&'a LeasedFact> {
        let original = self.lease.filter(|lease| lease.to == device && self.closed.is_none());
        original.or_else(|| self.copy.filter(|copy| copy.to == device && self.copy_closed.is_none()))
    }

    /// The failure of the attempt once neither its lease nor the copy is running. The failure under the lease takes
    /// precedence over the failure of the copy. If both failed, the attempt failed once.
    #[must_use]
    pub fn failure(&self) -> Option<(&'a ClosedFact, &'a AttemptOutcome)> {
        [self.closed, self.copy_closed].into_iter().flatten().find_map(|closed| match &closed.close {
            LeaseEnd::Finished(outcome) if !outcome.is_ok() && !outcome.waits_for_data() => Some((closed, outcome)),
            _ => None,
        })
    }

    /// The end of the current lease, if its holder could not get the task's data (rule 31g).
    #[must_use]
    pub fn data_wait(&self) -> Option<&'a AttemptOutcome> {
        match &self.closed?.close {
            LeaseEnd::Finished(outcome) if outcome.waits_for_data() => Some(outcome),
            _ => None,
        }
    }

    /// The task's status. Facts do not say whether a leased task has started: `Assigned` covers both.
    #[must_use]
    pub fn status(&self) -> Status {
        if let Some(settled) = self.settled
            && self.is_reportable()
        {
            return settled.verdict.status();
        }

        let is_good = |closed: &ClosedFact| matches!(&closed.close, LeaseEnd::Finished(outcome) if outcome.is_ok());
        match self.lease {
            _ if self.cancel_asked => Status::Cancelling,
            None => Status::Pending,
            // A success is not reported before it is committed, so the task still shows as running.
            Some(_) if self.closed.is_some_and(is_good) || self.copy_closed.is_some_and(is_good) => Status::Running,
            Some(_) if self.closed.is_none() => Status::Assigned,
            // The copy continues as the attempt.
            Some(_) if self.copy.is_some() && self.copy_closed.is_none() => Status::Assigned,
            Some(_) if self.failure().is_some() => Status::Retrying,
            Some(_) => Status::Queued,
        }
    }
}

impl SettledFact {
    /// The term of decisions made by holders (rule 24b). Coordinators have higher ones.
    pub const BY_HOLDER: Term = 0;

    /// Whether this decision wins over `other` of the same round.
    #[must_use]
    pub fn beats(&self, other: &Self) -> bool {
        (self.term, self.by, self.by_inc) > (other.term, other.by, other.by_inc)
    }
}

impl TaskVerdict {
    /// The lease whose outcome belongs to the verdict.
    #[must_use]
    pub const fn epoch(&self) -> Option<Epoch> {
        match self {
            Self::Result(epoch) | Self::Timeout(epoch) => Some(*epoch),
            Self::Failed { epoch, .. } => *epoch,
            Self::Cancelled => None,
        }
    }

    /// The status that the verdict gives the task.
    #[must_use]
    pub const fn status(&self) -> Status {
        match self {
            Self::Result(_) => Status::Completed,
            Self::Failed { .. } => Status::Failed,
            Self::Cancelled => Status::Cancelled,
            Self::Timeout(_) => Status::Timeout,
        }
    }

    /// The class of the error, if the task failed or timed out.
    #[must_use]
    pub const fn error(&self) -> Option<ErrorClass> {
        match self {
            Self::Failed { class, .. } => Some(*class),
            Self::Timeout(_) => Some(ErrorClass::Timeout),
            Self::Result(_) | Self::Cancelled => None,
        }
    }
}
