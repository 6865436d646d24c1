//! A task as this device holds it: the replicated record, and local knowledge about it.

use super::{ReplicaStates, SeenTimes};
use crate::coordinator::CoordinatedTask;
use crate::id::{DeviceId, Epoch, FewDevices};
use crate::invariant::{InvariantViolation, check};
use crate::message::ProgressUpdate;
use crate::record::{Fact, FactKey, FactRecord, MergeOutcome, SettledFact, SlotSet};
use crate::replication::DigestState;
use crate::suspension::AttemptNote;
use crate::task::TaskSpec;
use crate::time::MonoTime;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

/// A record with what only this device knows.
#[derive(Clone, Debug)]
pub(crate) struct RecordEntry {
    /// The facts.
    record: FactRecord,
    /// The specification, parsed and verified against the id.
    spec: Arc<TaskSpec>,
    /// The devices that have the facts.
    replicas: ReplicaStates,
    /// The hash of the members that the replica set was computed from, and the replica set.
    replica_set: (u64, FewDevices),
    seen: SeenTimes,
    /// Accepted here in this incarnation: no other device can have acted on it without contact with this one.
    accepted_here: bool,
    /// The latest progress of the running attempt.
    live: Option<LiveState>,
    /// Its end was reported to watchers.
    end_reported: bool,
    /// Whether the store's indexes count it as open; `None` until they have been updated.
    is_listed_open: Option<bool>,
    /// This device's running time in seconds when its end became known here.
    ended: u32,
    coordinated: CoordinatedTask,
    digested: DigestState,
}

/// A change of whether a task has ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum EndChange {
    /// Its end may be reported now.
    Ended,
    /// It was retried after its end.
    Reopened,
}

/// Progress of a running attempt, as its holder reported it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LiveState {
    /// The lease.
    pub epoch: Epoch,
    /// When it started by the holder's clock, milliseconds since 1970.
    pub started_wall_ms: Option<u64>,
    /// Percent done.
    pub percent: Option<u8>,
    /// Free text.
    pub text: String,
}

impl LiveState {
    /// The text, if it describes a transfer of the attempt's data (rule 31c). Tasks themselves report a percentage.
    #[must_use]
    pub fn transfer(&self) -> Option<&str> {
        (self.percent.is_none() && !self.text.is_empty()).then_some(&self.text)
    }
}

impl From<ProgressUpdate> for LiveState {
    fn from(live: ProgressUpdate) -> Self {
        Self { epoch: live.epoch, started_wall_ms: live.started_wall_ms, percent: live.percent, text: live.text }
    }
}

impl RecordEntry {
    /// A record that is new to this device.
    pub(super) fn new(spec: Arc<TaskSpec>, now: MonoTime) -> Self {
        Self {
            record: FactRecord::default(),
            spec,
            replicas: ReplicaStates::default(),
            replica_set: (0, FewDevices::new()),
            seen: SeenTimes::new(now),
            accepted_here: false,
            live: None,
            end_reported: false,
            is_listed_open: None,
            ended: 0,
            coordinated: CoordinatedTask::default(),
            digested: DigestState::default(),
        }
    }

    /// A record from this device's disk. `ended` is this device's running time in seconds when the end, if there is one,
    /// became known here.
    pub(super) fn from_disk(spec: Arc<TaskSpec>, record: FactRecord, ended: u32, now: MonoTime) -> Self {
        let mut entry = Self::new(spec, now);
        entry.replicas.note_here(record.all());
        // Old records are compared with the peers' before they are sent to them.
        entry.seen.note_change(MonoTime(0));
        entry.seen.follow(&record, now);
        entry.end_reported = record.resolve().is_reportable();
        entry.ended = ended;
        entry.record = record;
        entry
    }

    /// The facts.
    pub(crate) const fn record(&self) -> &FactRecord {
        &self.record
    }

    /// The specification.
    pub(crate) const fn spec(&self) -> &Arc<TaskSpec> {
        &self.spec
    }

    /// The devices that have the facts.
    pub(crate) const fn replicas(&self) -> &ReplicaStates {
        &self.replicas
    }

    /// The same, to note what reaches them.
    pub(crate) const fn replicas_mut(&mut self) -> &mut ReplicaStates {
        &mut self.replicas
    }

    /// When this device first saw the steps of the task.
    pub(crate) const fn seen(&self) -> &SeenTimes {
        &self.seen
    }

    /// Kept by the coordinator with the task.
    pub(crate) const fn coordinated(&self) -> &CoordinatedTask {
        &self.coordinated
    }

    /// The same, for the coordinator.
    pub(crate) const fn coordinated_mut(&mut self) -> &mut CoordinatedTask {
        &mut self.coordinated
    }

    /// Kept by replication with the record.
    pub(crate) const fn digested(&self) -> &DigestState {
        &self.digested
    }

    /// The same, for replication.
    pub(crate) const fn digested_mut(&mut self) -> &mut DigestState {
        &mut self.digested
    }

    /// The replica set, as of the last [`Self::refresh_replica_set`].
    pub(crate) fn replica_set(&self) -> &[DeviceId] {
        &self.replica_set.1
    }

    /// Computes the replica set again if the members have changed.
    pub(crate) fn refresh_replica_set(&mut self, members_hash: u64, compute: impl FnOnce() -> FewDevices) {
        if self.replica_set.0 != members_hash || self.replica_set.1.is_empty() {
            self.replica_set = (members_hash, compute());
        }
    }

    /// Whether no other device can have acted on it without contact with this one, because it was accepted here in this
    /// incarnation.
    pub(crate) const fn is_accepted_here(&self) -> bool {
        self.accepted_here
    }

    /// Notes whether it was accepted here, and nowhere else before.
    pub(super) const fn set_accepted_here(&mut self, is: bool) {
        self.accepted_here = is;
    }

    /// The latest progress of the running attempt.
    pub(crate) const fn live(&self) -> Option<&LiveState> {
        self.live.as_ref()
    }

    /// Takes a report of progress; returns the last one about the same lease.
    pub(crate) fn report(&mut self, live: LiveState) -> Option<LiveState> {
        let epoch = live.epoch;
        self.live.replace(live).filter(|was| was.epoch == epoch)
    }

    /// Notes that the holder of a lease reports that the attempt runs; returns whether that is news.
    pub(crate) fn note_running(&mut self, epoch: Epoch, now: MonoTime) -> bool {
        self.seen.note_running(epoch, now)
    }

    /// Notes a holder's report if it is about a transfer.
    pub(crate) fn note_transfer(&mut self, live: &LiveState, now: MonoTime) {
        if live.transfer().is_some() {
            self.seen.note_transfer(now);
        }
    }

    /// Notes that a holder reports a suspension, or the end of one.
    pub(crate) fn note_suspension(&mut self, note: &AttemptNote, now: MonoTime) {
        self.seen.note_suspension(note, now);
    }

    /// Whether the holder of this lease has reported that the attempt runs.
    pub(crate) fn has_started(&self, epoch: Epoch) -> bool {
        self.live.as_ref().is_some_and(|live| live.epoch == epoch && live.started_wall_ms.is_some())
    }

    /// Whether its end was reported to watchers.
    pub(crate) const fn has_ended(&self) -> bool {
        self.end_reported
    }

    /// This device's running time in seconds when its end became known here.
    pub(crate) const fn ended(&self) -> u32 {
        self.ended
    }

    /// Compares the reported end with the facts. `ran_s` is this device's running time in seconds.
    pub(super) fn update_end(&mut self, ran_s: u32) -> Option<EndChange> {
        let is_reportable = self.record.resolve().is_reportable();
        match (core::mem::replace(&mut self.end_reported, is_reportable), is_reportable) {
            (false, true) => {
                self.ended = ran_s;
                self.live = None;
                Some(EndChange::Ended)
            }
            (true, false) => Some(EndChange::Reopened),
            _ => None,
        }
    }

    /// Whether the store's indexes count it as open, for the store.
    pub(super) const fn is_listed_open_mut(&mut self) -> &mut Option<bool> {
        &mut self.is_listed_open
    }

    /// Adds a fact. The record must not be full.
    pub(crate) fn merge(&mut self, fact: &Fact, now: MonoTime) -> MergeOutcome {
        let merged = self.record.merge(fact.clone());
        if matches!(merged, MergeOutcome::New(_)) {
            self.seen.note_change(now);
            if matches!(fact, Fact::Leased(_) | Fact::Closed(_) | Fact::Reopened(_)) {
                self.seen.follow(&self.record, now);
            }
        }
        merged
    }

    /// Resolves two values of one key, after [`Self::merge`] has kept one; returns whether that is `fact`. A peer with the
    /// losing value is sent the winning one; and since it must have forgotten what it once stored, it is sent the whole
    /// record again.
    pub(crate) fn resolve_conflict(&mut self, slot: usize, fact: &Fact, from: Option<DeviceId>, now: MonoTime) -> bool {
        let replaced = self.record.get(slot) == Some(fact);
        if replaced {
            self.seen.note_change(now);
            self.replicas.clear(slot);
        }
        if let Some(from) = from {
            self.replicas.start_over(from, if replaced { 1 << slot } else { 0 });
        }
        replaced
    }

    /// Whether a slot still has the fact whose key has this hash.
    fn is_still(&self, slot: u8, key: u64) -> bool {
        self.record.get(slot.into()).is_some_and(|fact| fact.key().hash() == key)
    }

    /// Notes that a fact is on this device's disk, unless it was dropped meanwhile; returns whether it is still there.
    pub(crate) fn persisted(&mut self, slot: u8, key: u64) -> bool {
        let is_still = self.is_still(slot, key);
        if is_still {
            self.replicas.note_here(1 << slot);
        }
        is_still
    }

    /// Notes that a peer acknowledges a fact, unless it was dropped meanwhile; returns whether it is still there.
    pub(crate) fn acknowledged(&mut self, by: DeviceId, slot: u8, key: u64) -> bool {
        let is_still = self.is_still(slot, key);
        if is_still {
            self.replicas.note_arrived(by, slot);
        }
        is_still
    }

    /// Whether a fact is on this device's disk.
    pub(crate) fn is_on_disk(&self, key: &FactKey) -> bool {
        self.record.slot_of(key).is_some_and(|slot| self.replicas.here() & 1 << slot != 0)
    }

    /// Whether all facts are on this device's disk.
    pub(crate) fn is_saved(&self) -> bool {
        self.replicas.here() == self.record.all()
    }

    /// Whether this device's disk has the task.
    pub(crate) fn is_stored(&self) -> bool {
        self.replicas.here() & self.submitted_slots() != 0
    }

    /// Whether another device has the task on its disk.
    pub(super) fn is_stored_by(&self, device: DeviceId) -> bool {
        self.replicas.stored_by(device) & self.submitted_slots() != 0
    }

    /// The slots that `device` still has to be sent.
    pub(crate) fn missing_at(&self, device: DeviceId) -> SlotSet {
        self.replicas.here() & !self.replicas.given_to(device)
    }

    /// The other devices that have the whole record on their disks.
    pub(crate) fn complete_replicas(&self) -> impl Iterator<Item = DeviceId> {
        self.replicas.with_all(self.record.all())
    }

    /// Whether another device has the whole record on its disk.
    pub(crate) fn is_complete_at(&self, device: DeviceId) -> bool {
        self.replicas.stored_by(device) == self.record.all()
    }

    /// Notes whether another device has the same record. If not, it is sent everything again. Returns whether that changes
    /// what it is known to have.
    pub(crate) fn compared(&mut self, device: DeviceId, is_equal: bool) -> bool {
        let stored = if is_equal { self.record.all() } else { 0 };
        self.replicas.note_exact(device, stored)
    }

    /// Normalises the record and frees the slots of dropped facts; returns their keys.
    pub(crate) fn normalise(&mut self) -> Vec<FactKey> {
        let mut keys = Vec::new();
        for (slot, key) in self.record.normalise() {
            self.replicas.clear(slot);
            keys.push(key);
        }
        keys
    }

    /// Withdraws leases and settlements of `me` that are not on disk yet, and so have never left this device; returns
    /// their keys.
    pub(crate) fn withdraw_decisions(&mut self, me: DeviceId, running: Option<Epoch>, now: MonoTime) -> Vec<FactKey> {
        // The outcome of an attempt that has started may become the result.
        let has_started = |epoch| running == Some(epoch) || self.record.outcome(epoch).is_some();
        let own = |fact: &Fact| match fact {
            Fact::Leased(lease) => lease.by == me && !has_started(lease.epoch),
            Fact::Settled(settled) => settled.by == me,
            _ => false,
        };
        let unsent = self.record.slots().filter(|(slot, fact)| self.replicas.is_nowhere(*slot) && own(fact));
        let slots: Vec<_> = unsent.map(|(slot, _)| slot).collect();
        let keys: Vec<_> = slots.iter().filter_map(|slot| self.record.remove(*slot)).collect();
        slots.into_iter().for_each(|slot| self.replicas.clear(slot));
        if !keys.is_empty() {
            self.seen.follow(&self.record, now);
        }
        keys
    }

    /// The devices that accepted it.
    pub(crate) fn acceptors(&self) -> impl Iterator<Item = DeviceId> + '_ {
        self.record.facts_in(self.submitted_slots()).filter_map(|(_, fact)| match fact {
            Fact::Submitted(submitted) => Some(submitted.by),
            _ => None,
        })
    }

    /// The slots that a device needs in order to know and report a decision: the decision and the outcome that it
    /// names.
    pub(crate) fn settlement_slots(&self, settled: &SettledFact) -> SlotSet {
        let named = settled.verdict.epoch();
        self.record
            .slots()
            .filter(|(_, fact)| match fact {
                Fact::Settled(other) => other == settled,
                Fact::Closed(closed) => Some(closed.epoch) == named,
                _ => false,
            })
            .fold(0, |mask, (slot, _)| mask | 1 << slot)
    }

    /// The slots of all `Submitted` facts: a device that has one of them has the task.
    pub(crate) const fn submitted_slots(&self) -> SlotSet {
        self.record.submitted_slots()
    }

    /// Checks that the replicas match the facts.
    pub(crate) fn check(&self) -> Result<(), InvariantViolation> {
        self.replicas.check(self.record.all())?;
        check(self.submitted_slots() != 0, || "there is no Submitted".into())
    }
}
