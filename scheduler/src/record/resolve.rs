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
    /// How often it was retried after it had ended.
    pub round: u32,
    /// The highest lease of all rounds; the next one has to be above it.
    pub fence: Option<&'a LeasedFact>,
    /// The highest lease of earlier rounds; zero if there was none.
    pub floor: Epoch,
    /// The request; with several acceptors, that of the smallest id.
    pub submitted: Option<&'a SubmittedFact>,
    /// The highest lease of this round that is not a copy.
    pub lease: Option<&'a LeasedFact>,
    /// The holder's close of that lease.
    pub closed: Option<&'a ClosedFact>,
    /// The lease of its copy; the highest, if there are several. Copies of other leases do not count.
    pub copy: Option<&'a LeasedFact>,
    /// The holder's close of the copy.
    pub copy_closed: Option<&'a ClosedFact>,
    /// The successful outcome of the lowest lease.
    pub good: Option<(Epoch, &'a AttemptOutcome)>,
    /// The decision of this round: a committed one before others, then the one with the highest term.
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

impl FactRecord {
    /// The task's state; rules 10 to 12.
    #[must_use]
    // Most callers read one or two fields, and then only these facts are fetched from memory.
    #[inline(always)]
    pub fn resolve(&self) -> ResolvedState<'_> {
        let found = &self.resolved;
        let at = |slot: Option<u8>| slot.and_then(|slot| self.get(slot.into()));
        let finished = |slot| match at(slot) {
            Some(Fact::Closed(ClosedFact { epoch, close: LeaseEnd::Finished(outcome), .. })) => Some((*epoch, outcome)),
            _ => None,
        };
        ResolvedState {
            round: found.round,
            floor: found.floor,
            fence: if let Some(Fact::Leased(f)) = at(found.fence) { Some(f) } else { None },
            submitted: if let Some(Fact::Submitted(f)) = at(found.submitted) { Some(f) } else { None },
            lease: if let Some(Fact::Leased(f)) = at(found.lease) { Some(f) } else { None },
            closed: if let Some(Fact::Closed(f)) = at(found.closed) { Some(f) } else { None },
            copy: if let Some(Fact::Leased(f)) = at(found.copy) { Some(f) } else { None },
            copy_closed: if let Some(Fact::Closed(f)) = at(found.copy_closed) { Some(f) } else { None },
            good: finished(found.good),
            settled: if let Some(Fact::Settled(f)) = at(found.settled) { Some(f) } else { None },
            committed: if let Some(Fact::Committed(f)) = at(found.committed) { Some(f) } else { None },
            outcome: finished(found.outcome).map(|(_, outcome)| outcome),
            cancel_asked: found.cancel_asked,
        }
    }

    /// Recomputes the state; to be called whenever the facts have changed.
    pub(super) fn recompute(&mut self) {
        fn is<T>(found: Option<&T>, this: &T) -> bool {
            found.is_some_and(|found| core::ptr::eq(found, this))
        }
        let state = self.look();
        let mut found = ResolvedSlots {
            round: state.round,
            floor: state.floor,
            cancel_asked: state.cancel_asked,
            is_plain: true,
            ..ResolvedSlots::default()
        };
        let mut kinds = [false; FactKey::KINDS];
        for (slot, fact) in self.slots() {
            found.all |= 1 << slot;
            found.all_submitted |= SlotSet::from(matches!(fact, Fact::Submitted(_))) << slot;
            found.is_plain &= !core::mem::replace(&mut kinds[fact.kind()], true) && !matches!(fact, Fact::Reopened(_));
            let slot = Some(slot as u8);
            match fact {
                Fact::Submitted(f) if is(state.submitted, f) => found.submitted = slot,
                Fact::Leased(f) => {
                    if is(state.lease, f) {
                        found.lease = slot;
                    }
                    if is(state.fence, f) {
                        found.fence = slot;
                    }
                    if is(state.copy, f) {
                        found.copy = slot;
                    }
                }
                Fact::Settled(f) if is(state.settled, f) => found.settled = slot,
                Fact::Committed(f) if is(state.committed, f) => found.committed = slot,
                Fact::Closed(f) => {
                    if is(state.closed, f) {
                        found.closed = slot;
                    }
                    if is(state.copy_closed, f) {
                        found.copy_closed = slot;
                    }
                    if let LeaseEnd::Finished(outcome) = &f.close {
                        if is(state.good.map(|(_, good)| good), outcome) {
                            found.good = slot;
                        }
                        if is(state.outcome, outcome) {
                            found.outcome = slot;
                        }
                    }
                }
                _ => {}
            }
        }
        self.resolved = found;
    }

    /// Derives the state from the facts.
    fn look(&self) -> ResolvedState<'_> {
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
        for fact in self.facts() {
            match fact {
                Fact::Submitted(f) if state.submitted.is_none_or(|best| f.by < best.by) => state.submitted = Some(f),
                Fact::Leased(f) if state.fence.is_none_or(|best| f.epoch > best.epoch) => state.fence = Some(f),
                Fact::Reopened(f) => {
                    state.round = state.round.max(f.round);
                    state.floor = state.floor.max(f.epoch);
                }
                Fact::Submitted(_) | Fact::Leased(_) => {}
                // These are read below, when the round and its lease are known.
                Fact::Closed(_) | Fact::CancelAsked(_) | Fact::Settled(_) | Fact::Committed(_) => {}
                // Dependencies matter only to the coordinator.
                Fact::DepDone(_) | Fact::Unknown { .. } => {}
            }
        }
        let leases = || self.facts().filter_map(|fact| if let Fact::Leased(lease) = fact { Some(lease) } else { None });
        let firsts = leases().filter(|lease| lease.epoch > state.floor && lease.copy_of.is_none());
        state.lease = firsts.max_by_key(|lease| lease.epoch);
        state.copy = state.lease.and_then(|first| {
            let copies = leases().filter(|lease| lease.copy_of == Some(first.epoch) && lease.epoch > first.epoch);
            copies.max_by_key(|lease| lease.epoch)
        });
        let mut good: Option<&ClosedFact> = None;
        for fact in self.facts() {
            match fact {
                Fact::Closed(f) => {
                    let ends = |l: &LeasedFact| l.epoch == f.epoch && l.to == f.by && l.to_inc == f.by_inc;
                    if state.lease.is_some_and(ends) {
                        state.closed = Some(f);
                    } else if state.copy.is_some_and(ends) {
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
                    // A committed decision may have been reported; one that is not has been reported to nobody, and
                    // gives way.
                    let committed = self.committed(f);
                    let wins = |best: &SettledFact| match (committed.is_some(), state.committed.is_some()) {
                        (mine, theirs) if mine != theirs => mine,
                        _ => f.beats(best),
                    };
                    if state.settled.is_none_or(wins) {
                        (state.settled, state.committed) = (Some(f), committed);
                    }
                }
                _ => {}
            }
        }
        state.outcome = state.settled.and_then(|settled| settled.verdict.epoch()).and_then(|epoch| self.outcome(epoch));
        state
    }

    /// Whether a decision was committed, and so may have been reported.
    pub(crate) fn is_marked(&self, settled: &SettledFact) -> bool {
        self.committed(settled).is_some()
    }

    fn committed(&self, settled: &SettledFact) -> Option<&CommittedFact> {
        self.facts().find_map(|fact| match fact {
            Fact::Committed(f) if f.round == settled.round && f.term == settled.term && f.by == settled.by => Some(f),
            _ => None,
        })
    }

    /// The outcome of a lease, if it finished. There can be several only if two hosts share a key: then a successful
    /// one wins, and of several that of the smallest id.
    #[must_use]
    pub fn outcome(&self, epoch: Epoch) -> Option<&AttemptOutcome> {
        let ends = self.facts().filter_map(|fact| match fact {
            Fact::Closed(ClosedFact { epoch: of, by, by_inc, close: LeaseEnd::Finished(outcome) }) if *of == epoch => {
                Some((!outcome.is_ok(), *by, *by_inc, outcome))
            }
            _ => None,
        });
        ends.min_by_key(|(bad, by, inc, _)| (*bad, *by, *inc)).map(|(.., outcome)| outcome)
    }
}

impl<'a> ResolvedState<'a> {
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
        let first = self.lease.filter(|lease| lease.to == device && self.closed.is_none());
        first.or_else(|| self.copy.filter(|copy| copy.to == device && self.copy_closed.is_none()))
    }

    /// The failure of the attempt once neither its lease nor the copy is running: that of the lease, else that of the
    /// copy. If both failed, the attempt failed once.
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

    /// The status that it results in.
    #[must_use]
    pub const fn status(&self) -> Status {
        match self {
            Self::Result(_) => Status::Completed,
            Self::Failed { .. } => Status::Failed,
            Self::Cancelled => Status::Cancelled,
            Self::Timeout(_) => Status::Timeout,
        }
    }

    /// The class of the error, if it is one.
    #[must_use]
    pub const fn error(&self) -> Option<ErrorClass> {
        match self {
            Self::Failed { class, .. } => Some(*class),
            Self::Timeout(_) => Some(ErrorClass::Timeout),
            Self::Result(_) | Self::Cancelled => None,
        }
    }
}
