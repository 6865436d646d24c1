//! Adds facts to records: checks and merges them, stages them for the disk, and notes what they show of their writers.

use crate::core::Scheduler;
use crate::disk::InFlightFact;
use crate::effect::{DiskEntry, SchedulerEvent};
use crate::holder::LeasePhase;
use crate::id::{DeviceId, Incarnation, TaskId, Term};
use crate::record::{self, Fact, LeaseEnd, LeasedFact, MergeOutcome};
use crate::service::is_replica;
use crate::session::PeerSessions;
use crate::time::MonoTime;
use alloc::sync::Arc;

/// A term this far above the highest known one is absurd, and its fact is dropped: accepting it would end all leasing.
pub(crate) const TERM_LEAP_MAX: Term = 1 << 20;

/// Most rounds of a task.
pub(crate) const ROUNDS_MAX: u32 = 1 << 20;

/// Whether a fact of another device has values that no device reaches.
fn is_absurd(peers: &PeerSessions, fact: &Fact) -> bool {
    match fact {
        Fact::Leased(lease) => peers.is_absurd(lease.epoch.term()),
        Fact::Closed(closed) => peers.is_absurd(closed.epoch.term()),
        Fact::Settled(settled) => peers.is_absurd(settled.term),
        Fact::Committed(committed) => peers.is_absurd(committed.term),
        // No task is retried this often, and after the last round it could never be retried again.
        Fact::Reopened(reopened) => reopened.round > ROUNDS_MAX || peers.is_absurd(reopened.epoch.term()),
        Fact::Submitted(_) | Fact::CancelAsked(_) | Fact::DepDone(_) | Fact::Unknown { .. } => false,
    }
}

/// The incarnations in which the writer of a fact, and the holder of a lease in it, were alive.
fn incarnations(fact: &Fact) -> impl Iterator<Item = (DeviceId, Incarnation)> + use<> {
    let (holder, writer) = match fact {
        Fact::Leased(lease) => (Some((lease.to, lease.to_inc)), Some((lease.by, lease.by_inc))),
        Fact::Settled(settled) => (None, Some((settled.by, settled.by_inc))),
        Fact::Closed(closed) => (None, Some((closed.by, closed.by_inc))),
        Fact::Submitted(submitted) => (None, Some((submitted.by, submitted.by_inc))),
        Fact::CancelAsked(_) | Fact::Reopened(_) | Fact::DepDone(_) | Fact::Committed(_) => (None, None),
        Fact::Unknown { .. } => (None, None),
    };
    holder.into_iter().chain(writer)
}

impl Scheduler {
    /// Adds a fact written by this device.
    pub(crate) fn write(&mut self, task: TaskId, fact: Fact) {
        self.merge(task, fact, None);
    }

    /// Adds a fact of another device. `from` has it on disk; without `from`, it is merely known somewhere.
    pub(crate) fn learn(&mut self, from: Option<DeviceId>, task: TaskId, fact: Fact) {
        let is_in_memory = self.store.entries().contains_key(&task);
        if !is_in_memory && self.store.cold().has(task) {
            self.replication.loads.add_fact(task, from, fact);
            return;
        }
        if !is_in_memory && self.purger().is_over(from, task, &fact) {
            return;
        }

        let spec = match &fact {
            Fact::Submitted(submitted) if self.peers.members().may_submit(submitted.by) => {
                record::verify(task, submitted)
            }
            _ => None,
        };
        let is_submitted = matches!(fact, Fact::Submitted(_));
        if is_absurd(&self.peers, &fact) || (is_submitted && spec.is_none()) || (!is_submitted && !is_in_memory) {
            self.agenda.count_refused(1);
            return;
        }

        if let Some(spec) = spec {
            self.store.add(task, Arc::new(spec), self.env.now());
        }
        self.merge(task, fact, from);
    }

    /// Merges a fact and derives its direct consequences.
    fn merge(&mut self, task: TaskId, fact: Fact, from: Option<DeviceId>) {
        let now = self.env.now();
        let Some(entry) = self.store.get_mut(task) else { return };
        if entry.record().is_full() {
            for key in entry.normalise() {
                self.disk.stage(DiskEntry::Forget(task, key));
            }
        }

        let merged = entry.merge(&fact, now);
        let slot = match merged {
            MergeOutcome::New(slot) => {
                let key = fact.key().hash();
                // The commit is stored with the current running time, from which the retention counts.
                let on_disk = match &fact {
                    Fact::Committed(_) => DiskEntry::Ended(task, fact.clone(), self.env.ran_s()),
                    fact => DiskEntry::Fact(task, fact.clone()),
                };
                self.disk.stage_fact(InFlightFact { task, slot: slot as u8, key }, on_disk);
                slot
            }
            MergeOutcome::Known(slot) => slot,
            MergeOutcome::Conflict(slot) => {
                self.resolve_conflict(task, slot, &fact, from);
                return;
            }
            MergeOutcome::Ignored => return,
        };

        if let Some(from) = from {
            self.replicator().see_copy(task, from, 1 << slot);
        }
        if !matches!(merged, MergeOutcome::New(_)) {
            return;
        }

        self.agenda.recheck(task);
        for (device, inc) in incarnations(&fact) {
            self.learn_incarnation(from, device, inc);
        }
        self.react_to_new_fact(task, &fact, now);
    }

    /// Passes a newly merged fact on to the sessions, the holder and the coordinator, and emits its event.
    fn react_to_new_fact(&mut self, task: TaskId, fact: &Fact, now: MonoTime) {
        match fact {
            Fact::Leased(lease) => {
                self.peers.see_term(lease.epoch.term(), lease.by);
                if lease.to == self.env.me() {
                    self.holder.leased(now, lease.by);
                }
                let LeasedFact { epoch, to, .. } = *lease;
                self.agenda.notify(match lease.copy_of {
                    None => SchedulerEvent::Leased { task, epoch, to },
                    Some(_) => SchedulerEvent::Speculated { task, epoch, to },
                });
            }
            Fact::Settled(settled) => self.peers.see_term(settled.term, settled.by),
            Fact::Closed(closed) => {
                if let LeaseEnd::Finished(outcome) = &closed.close {
                    let Self { env, store, agenda, coordinator, .. } = self;
                    coordinator.learn_fault(env, store, agenda, task, closed.by, outcome);
                    if store
                        .get(task)
                        .is_some_and(|entry| coordinator.learn_for_siblings(env, entry, closed.by, outcome))
                    {
                        agenda.recheck_all(store.open().iter().copied());
                    }

                    if closed.by != self.env.me()
                        && outcome.is_measurement()
                        && let Some(entry) = self.store.get(task).filter(|entry| !is_replica(entry.spec()))
                    {
                        self.coordinator.learn_run(entry, closed.by, outcome.run, outcome.is_ok());
                        // An attempt may end before its holder reports progress.
                        if !entry.has_ended() && !entry.has_started(closed.epoch) {
                            self.agenda.notify(SchedulerEvent::Started { task, epoch: closed.epoch });
                        }
                    }
                }
                self.agenda.notify(SchedulerEvent::Closed { task, epoch: closed.epoch });
            }
            Fact::Submitted(_) => self.agenda.notify(SchedulerEvent::Submitted { task }),
            _ => {}
        }
    }

    /// Adds a fact from an answer: the peer that sent it may not have it on disk, but knows of the incarnations that
    /// the fact shows.
    pub(crate) fn learn_told(&mut self, from: DeviceId, task: TaskId, fact: Fact) {
        self.learn(None, task, fact.clone());
        if self.store.get(task).is_some_and(|entry| entry.record().slot_of(&fact.key()).is_some()) {
            for (device, inc) in incarnations(&fact) {
                self.learn_incarnation(Some(from), device, inc);
            }
        }
    }

    /// Resolves two values of one key.
    fn resolve_conflict(&mut self, task: TaskId, slot: usize, fact: &Fact, from: Option<DeviceId>) {
        let Some(entry) = self.store.get_mut(task) else { return };
        if entry.resolve_conflict(slot, fact, from, self.env.now()) {
            let key = fact.key().hash();
            self.disk.stage_fact(InFlightFact { task, slot: slot as u8, key }, DiskEntry::Fact(task, fact.clone()));
        }
        self.agenda.count_conflict();
        self.agenda.notify(SchedulerEvent::Alarm { task, what: crate::effect::CONFLICTING_FACTS });
        self.agenda.recheck(task);
    }

    /// Handles a completed write: its facts may be sent now.
    pub(crate) fn handle_persisted(&mut self, upto: u64) {
        let was_disk_healthy = self.is_disk_healthy();
        if !was_disk_healthy {
            self.withdraw_decisions();
        }
        for placed in self.disk.persisted(upto) {
            let Some(entry) = self.store.get_mut(placed.task) else { continue };
            if entry.persisted(placed.slot, placed.key) {
                self.agenda.recheck(placed.task);
            }
        }
        if !was_disk_healthy && self.is_disk_healthy() {
            self.disk_health_changed();
        }
    }

    /// Withdraws decisions of this device that could not be written in time. Others may have decided meanwhile, and
    /// these decisions have never left it.
    pub(crate) fn withdraw_decisions(&mut self) {
        for task in self.store.open().clone() {
            let Some(entry) = self.store.get_mut(task) else { continue };
            let running = self.holder.runs().get(task).filter(|run| run.phase != LeasePhase::Waiting);
            let keys = entry.withdraw_decisions(self.env.me(), running.map(|run| run.epoch), self.env.now());
            if !keys.is_empty() {
                self.agenda.recheck(task);
            }
            for key in keys {
                self.disk.stage(DiskEntry::Forget(task, key));
            }
        }
    }
}
