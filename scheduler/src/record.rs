//! The replicated record of a task: a grow-only set of facts, its merge, and its meaning.
//!
//! Each fact occupies a numbered slot that does not change, so that the facts stored by a peer are a bit mask. These
//! slots have nothing to do with those in which a device runs tasks.
//!
//! The *normal form* bounds a record's size: it keeps only a few facts of each kind, the same ones on every device
//! (rule 9).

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

/// Number of facts of a task that succeeds in its first attempt.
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

/// The facts that are known about one task.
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
            && self.facts().all(|fact| other.facts().any(|other_fact| other_fact == fact))
    }
}

/// The result of merging a fact.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum MergeOutcome {
    /// The fact is new, and was put into this slot.
    New(usize),
    /// The record already had the fact in this slot.
    Known(usize),
    /// The record has no free slot for the fact, or the fact is invalid.
    Ignored,
    /// The record had a different value under the same key, which is a reason for an alarm. Every device keeps the same
    /// one of the two values.
    Conflict(usize),
}

impl FactRecord {
    /// Builds a record from these facts.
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
        let slot_numbers = core::iter::from_fn(move || {
            let slot = (slots != 0).then_some(slots.trailing_zeros() as usize)?;
            // Clears the lowest bit.
            slots &= slots - 1;
            Some(slot)
        });
        slot_numbers.filter_map(|slot| Some((slot, self.get(slot)?)))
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
            let Some(stored) = &mut self.slots[slot] else { return MergeOutcome::Ignored };
            if *stored == fact {
                return MergeOutcome::Known(slot);
            }
            if fact.is_kept_before(stored) {
                self.hash ^= stored.hash() ^ fact.hash();
                *stored = fact;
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
    /// decision names.
    fn pinned(&self) -> SlotSet {
        let state = self.resolve();
        let decided_epoch = state.settled.and_then(|settled| settled.verdict.epoch());
        self.slots()
            .filter(|(_, fact)| match fact {
                // A decision is "marked" when it is committed.
                Fact::Settled(settled) => self.is_marked(settled),
                Fact::Closed(closed) => Some(closed.epoch) == decided_epoch,
                _ => false,
            })
            .fold(0, |mask, (slot, _)| mask | (1 << slot))
    }

    /// Normalises the record (rule 9) and returns the dropped facts with their former slots.
    #[inline]
    pub fn normalise(&mut self) -> Vec<(usize, FactKey)> {
        if self.resolved.is_plain { Vec::new() } else { self.drop_surplus() }
    }

    /// Drops the facts that the normal form does not keep.
    fn drop_surplus(&mut self) -> Vec<(usize, FactKey)> {
        if self.is_trivially_normal() {
            return Vec::new();
        }

        let surplus = self.find_surplus();
        for (slot, _) in &surplus {
            self.remove(*slot);
        }
        surplus
    }

    /// Whether the record is in its first round, and has so few facts of each kind that the normal form keeps them all.
    fn is_trivially_normal(&self) -> bool {
        let mut counts = [0usize; FactKey::KINDS];
        for fact in self.facts() {
            counts[fact.kind()] += 1;
        }

        let may_have_obsolete_facts = self.facts().any(|fact| match fact {
            Fact::Reopened(_) => true,
            // Two facts may be about the same dependency.
            Fact::DepDone(_) => counts[fact.kind()] > 1,
            _ => false,
        });
        !may_have_obsolete_facts && counts.iter().all(|count| *count <= keep::OTHERS)
    }

    /// The facts that the normal form does not keep, with their slots.
    fn find_surplus(&self) -> Vec<(usize, FactKey)> {
        let round = self.resolve().round;
        let mut surplus = SurplusFacts { pinned: self.pinned(), facts: Vec::new() };

        let mut leases = Vec::new();
        let mut closed = Vec::new();
        let mut good = Vec::new();
        let mut settled = Vec::new();
        let mut committed = Vec::new();
        let mut submitted = Vec::new();
        let mut cancels = Vec::new();
        let mut reopened = Vec::new();
        let mut dependencies = Vec::new();
        let mut unknown = Vec::new();
        for (slot, fact) in self.slots() {
            let entry = KeyedSlot { key: fact.key(), slot };
            match fact {
                Fact::Leased(_) => leases.push(entry),
                Fact::Closed(f) => match &f.close {
                    LeaseEnd::Finished(outcome) if outcome.is_ok() => good.push(entry),
                    _ => closed.push(entry),
                },
                Fact::Settled(f) if f.round < round => surplus.add(entry),
                Fact::Committed(f) if f.round < round => surplus.add(entry),
                Fact::Settled(_) => settled.push(entry),
                Fact::Committed(_) => committed.push(entry),
                Fact::DepDone(_) => dependencies.push(entry),
                Fact::Submitted(_) => submitted.push(entry),
                Fact::CancelAsked(_) => cancels.push(entry),
                Fact::Reopened(_) => reopened.push(entry),
                Fact::Unknown { .. } => unknown.push(entry),
            }
        }
        let duplicates = take_duplicate_dependencies(&mut dependencies);

        // The last argument says whether the highest keys are kept, or the lowest.
        surplus.shed(leases, keep::LEASES, true);
        surplus.shed(closed, keep::CLOSED, true);
        surplus.shed(good, keep::OK_OUTCOMES, false);
        surplus.shed(settled, keep::SETTLED, true);
        surplus.shed(committed, keep::SETTLED, true);
        surplus.shed(submitted, keep::OTHERS, false);
        surplus.shed(cancels, keep::OTHERS, false);
        surplus.shed(reopened, keep::OTHERS, true);
        surplus.shed(unknown, keep::OTHERS, false);
        surplus.shed(dependencies, keep::DEPENDENCIES, false);
        for duplicate in duplicates {
            surplus.add(duplicate);
        }
        surplus.facts
    }
}

/// The key of a fact and the slot that holds it. Sorts by key.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct KeyedSlot {
    key: FactKey,
    slot: usize,
}

/// Collects the facts that the normal form drops.
struct SurplusFacts {
    /// The slots that are kept in preference to all others.
    pinned: SlotSet,
    /// The facts to drop, in the form that [`FactRecord::normalise`] returns.
    facts: Vec<(usize, FactKey)>,
}

impl SurplusFacts {
    fn add(&mut self, entry: KeyedSlot) {
        self.facts.push((entry.slot, entry.key));
    }

    /// Drops all but `limit` facts of a group. Keeps the pinned facts first, then the highest or the lowest keys.
    fn shed(&mut self, mut group: Vec<KeyedSlot>, limit: usize, keeps_highest: bool) {
        if group.len() <= limit {
            return;
        }

        group.sort_unstable();
        if keeps_highest {
            group.reverse();
        }
        // Moves the pinned facts to the front. The sort is stable, so the order by key remains.
        let is_pinned = |entry: &KeyedSlot| self.pinned & (1 << entry.slot) != 0;
        group.sort_by_key(|entry| !is_pinned(entry));

        for entry in group.drain(limit..) {
            self.add(entry);
        }
    }
}

/// Leaves only the smallest key for each dependency, and returns the other entries. If several coordinators recorded
/// the same dependency, one fact is enough.
fn take_duplicate_dependencies(dependencies: &mut Vec<KeyedSlot>) -> Vec<KeyedSlot> {
    dependencies.sort_unstable();

    let mut duplicates = Vec::new();
    let mut previous = None;
    dependencies.retain(|entry| {
        let FactKey::DepDone(dependency, _) = entry.key else { return true };
        let is_duplicate = previous == Some(dependency);
        previous = Some(dependency);
        if is_duplicate {
            duplicates.push(*entry);
        }
        !is_duplicate
    });
    duplicates
}
