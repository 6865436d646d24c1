//! The replicated record of a task: a grow-only set of facts, its merge, and its meaning.
//!
//! Each fact occupies a numbered slot that does not change, so that the facts stored by a peer are a bit mask.

mod decided;
mod fact;
mod fault;
mod fencing;
mod identity;
mod kind;
mod resolve;

pub(crate) use fact::FactKind;
pub use fact::{
    AttemptOutcome, CancelAsked, ClosedFact, CommittedFact, DepDone, Fact, FactKey, LeaseEnd, LeasedFact,
    RefusalGrounds, ReleaseReason, ReopenedFact, SettledFact, SubmittedFact, TaskVerdict,
};
pub use fault::{DeviceFault, RerunMark};
pub(crate) use identity::is_still;
pub use identity::{keyed_task_id, task_id, verify};
pub use resolve::ResolvedState;

use alloc::vec::Vec;

/// A set of slots, one bit each.
pub type SlotSet = u64;

/// Number of slots in a record. The normal form uses far fewer.
pub const SLOTS_MAX: usize = 64;

/// Facts of a task that succeeds in its first attempt.
const FACTS_USUAL: usize = 5;

/// How many facts of each kind the normal form keeps.
mod keep {
    /// Leases: the highest epochs.
    pub(super) const LEASES: usize = 8;
    /// Ends of leases: the highest epochs.
    pub(super) const CLOSED: usize = 8;
    /// Successful outcomes: the lowest epochs.
    pub(super) const OK_OUTCOMES: usize = 4;
    /// Settlements and their commits: the highest terms of the highest round.
    pub(super) const SETTLED: usize = 4;
    /// Acceptors, cancels, unknown facts: the smallest keys of each kind; of retries, the highest rounds.
    pub(super) const OTHERS: usize = 4;
    /// Ends of dependencies: the smallest keys, one for each dependency.
    pub(super) const DEPENDENCIES: usize = crate::task::DEPENDENCY_FACTS_MAX;
}

/// The facts known of one task.
#[derive(Clone, Debug, Default)]
pub struct FactRecord {
    slots: Vec<Option<Fact>>,
    hash: u64,
    resolved: resolve::ResolvedSlots,
}

/// Records are equal if they have the same facts, in whatever slots.
impl PartialEq for FactRecord {
    fn eq(&self, other: &Self) -> bool {
        self.hash == other.hash
            && self.facts().count() == other.facts().count()
            && self.facts().all(|fact| other.facts().any(|theirs| theirs == fact))
    }
}

/// The result of merging a fact.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum MergeOutcome {
    /// It is new, and in this slot.
    New(usize),
    /// It was already known, in this slot.
    Known(usize),
    /// The record has no place for it, or it is absurd.
    Ignored,
    /// A different value existed under the same key; one of the two stays, the same one on every device. An alarm.
    Conflict(usize),
}

impl FactRecord {
    /// A record of these facts.
    #[must_use]
    pub fn from_facts(facts: impl IntoIterator<Item = Fact>) -> Self {
        let mut record = Self::default();
        for fact in facts {
            if record.is_full() {
                record.recompute();
                record.normalise();
            }
            record.add(fact);
        }
        record.recompute();
        record
    }

    /// The facts, in the order of their slots.
    pub fn facts(&self) -> impl Iterator<Item = &Fact> {
        self.slots.iter().flatten()
    }

    /// The facts with their slots.
    pub fn slots(&self) -> impl Iterator<Item = (usize, &Fact)> {
        self.slots.iter().enumerate().filter_map(|(slot, fact)| fact.as_ref().map(|fact| (slot, fact)))
    }

    /// The fact in a slot.
    #[must_use]
    pub fn get(&self, slot: usize) -> Option<&Fact> {
        self.slots.get(slot).and_then(Option::as_ref)
    }

    /// The slot of the fact with this key.
    #[must_use]
    pub fn slot_of(&self, key: &FactKey) -> Option<usize> {
        let kind = key.kind();
        self.slots().find(|(_, fact)| fact.kind() == kind && fact.key() == *key).map(|(slot, _)| slot)
    }

    /// The occupied slots.
    #[must_use]
    pub const fn all(&self) -> SlotSet {
        self.resolved.all
    }

    /// The slots of all `Submitted` facts.
    pub(crate) const fn submitted_slots(&self) -> SlotSet {
        self.resolved.all_submitted
    }

    /// The facts in these slots, with their slots.
    pub(crate) fn facts_in(&self, mut slots: SlotSet) -> impl Iterator<Item = (usize, &Fact)> {
        let each = core::iter::from_fn(move || {
            let slot = (slots != 0).then_some(slots.trailing_zeros() as usize)?;
            slots &= slots - 1;
            Some(slot)
        });
        each.filter_map(|slot| Some((slot, self.get(slot)?)))
    }

    /// XOR of the hashes of the facts, equal for equal sets.
    #[must_use]
    pub const fn hash(&self) -> u64 {
        self.hash
    }

    /// Whether no slot is free. The normal form always has free slots, so a full record is normalised before the next
    /// fact is merged.
    #[must_use]
    pub fn is_full(&self) -> bool {
        self.slots.len() == SLOTS_MAX && self.slots.iter().all(Option::is_some)
    }

    /// Adds a fact. Commutative, associative and idempotent together with [`FactRecord::normalise`].
    pub fn merge(&mut self, fact: Fact) -> MergeOutcome {
        let merged = self.add(fact);
        if matches!(merged, MergeOutcome::New(_) | MergeOutcome::Conflict(_)) {
            self.recompute();
        }
        merged
    }

    /// Adds a fact without recomputing the state.
    fn add(&mut self, fact: Fact) -> MergeOutcome {
        let key = fact.key();
        if let Some(slot) = self.slot_of(&key) {
            let Some(mine) = &mut self.slots[slot] else { return MergeOutcome::Ignored };
            if *mine == fact {
                return MergeOutcome::Known(slot);
            }
            if fact.is_kept_before(mine) {
                self.hash ^= mine.hash() ^ fact.hash();
                *mine = fact;
            }
            return MergeOutcome::Conflict(slot);
        }
        let slot = match self.slots.iter().position(Option::is_none) {
            Some(free) => free,
            None if self.slots.len() < SLOTS_MAX => {
                if self.slots.is_empty() {
                    self.slots.reserve_exact(FACTS_USUAL);
                }
                self.slots.push(None);
                self.slots.len() - 1
            }
            None => return MergeOutcome::Ignored,
        };
        self.hash ^= fact.hash();
        self.slots[slot] = Some(fact);
        MergeOutcome::New(slot)
    }

    /// Removes a fact that no other device can have seen, or that the normal form drops; returns its key.
    pub fn remove(&mut self, slot: usize) -> Option<FactKey> {
        let fact = self.slots.get_mut(slot)?.take()?;
        self.hash ^= fact.hash();
        self.recompute();
        Some(fact.key())
    }

    /// The slots that normalising must keep: decisions that may have been reported, and the outcomes that the winning
    /// one names.
    fn pinned(&self) -> SlotSet {
        let state = self.resolve();
        let named = state.settled.and_then(|settled| settled.verdict.epoch());
        self.slots()
            .filter(|(_, fact)| match fact {
                Fact::Settled(settled) => self.is_marked(settled),
                Fact::Closed(closed) => Some(closed.epoch) == named,
                _ => false,
            })
            .fold(0, |mask, (slot, _)| mask | 1 << slot)
    }

    /// Normalises the record (rule 9) and returns the dropped facts with their former slots.
    #[inline]
    pub fn normalise(&mut self) -> Vec<(usize, FactKey)> {
        if self.resolved.is_plain { Vec::new() } else { self.drop_surplus() }
    }

    /// Drops the facts that the normal form does not keep.
    fn drop_surplus(&mut self) -> Vec<(usize, FactKey)> {
        // A record of the first round with this few facts of each kind is its own normal form.
        let mut counts = [0usize; FactKey::KINDS];
        self.facts().for_each(|fact| counts[fact.kind()] += 1);
        let more = self.facts().any(|fact| match fact {
            Fact::Reopened(_) => true,
            // Two facts about one dependency are one too many.
            Fact::DepDone(_) => counts[fact.kind()] > 1,
            _ => false,
        });
        if !more && counts.iter().all(|count| *count <= keep::OTHERS) {
            return Vec::new();
        }
        let mut out = Vec::new();
        let round = self.resolve().round;
        let pinned = self.pinned();
        let mut leases = Vec::new();
        let mut closed = Vec::new();
        let mut good = Vec::new();
        let mut settled = Vec::new();
        let mut committed = Vec::new();
        let (mut submitted, mut cancels, mut reopened) = (Vec::new(), Vec::new(), Vec::new());
        let (mut dependencies, mut unknown) = (Vec::new(), Vec::new());
        for (slot, fact) in self.slots() {
            let key = fact.key();
            match fact {
                Fact::Leased(_) => leases.push((key, slot)),
                Fact::Closed(f) => match &f.close {
                    LeaseEnd::Finished(outcome) if outcome.is_ok() => good.push((key, slot)),
                    _ => closed.push((key, slot)),
                },
                Fact::Settled(f) if f.round < round => out.push((slot, key)),
                Fact::Committed(f) if f.round < round => out.push((slot, key)),
                Fact::Settled(_) => settled.push((key, slot)),
                Fact::Committed(_) => committed.push((key, slot)),
                Fact::DepDone(_) => dependencies.push((key, slot)),
                Fact::Submitted(_) => submitted.push((key, slot)),
                Fact::CancelAsked(_) => cancels.push((key, slot)),
                Fact::Reopened(_) => reopened.push((key, slot)),
                Fact::Unknown { .. } => unknown.push((key, slot)),
            }
        }
        // If several coordinators recorded the same dependency, one fact is enough.
        dependencies.sort_unstable();
        let mut twice = Vec::new();
        let mut last = None;
        dependencies.retain(|(key, slot)| {
            let FactKey::DepDone(dep, _) = key else { return true };
            let first = last.replace(*dep) != Some(*dep);
            if !first {
                twice.push((*slot, *key));
            }
            first
        });
        let mut shed = |mut list: Vec<(FactKey, usize)>, limit: usize, highest: bool| {
            if list.len() > limit {
                list.sort_unstable();
                if highest {
                    list.reverse();
                }
                list.sort_by_key(|(_, slot)| pinned & 1 << slot == 0);
                out.extend(list.drain(limit..).map(|(key, slot)| (slot, key)));
            }
        };
        shed(leases, keep::LEASES, true);
        shed(closed, keep::CLOSED, true);
        shed(good, keep::OK_OUTCOMES, false);
        shed(settled, keep::SETTLED, true);
        shed(committed, keep::SETTLED, true);
        shed(submitted, keep::OTHERS, false);
        shed(cancels, keep::OTHERS, false);
        shed(reopened, keep::OTHERS, true);
        shed(unknown, keep::OTHERS, false);
        shed(dependencies, keep::DEPENDENCIES, false);
        out.extend(twice);
        for (slot, _) in &out {
            self.remove(*slot);
        }
        out
    }
}
