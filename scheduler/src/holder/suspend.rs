//! Suspends attempts that another device may be about to start again, instead of stopping them: a short silence must
//! not cost their work (rule 27). They go on when it is certain that no other device has the task.

use super::run::released;
use super::{HeldLease, LeaseHolder, LeasePhase};
use crate::core::{LocalContext, PendingWork, Scheduler};
use crate::effect::{Effect, StopReason};
use crate::id::{DeviceId, Epoch, TaskId};
use crate::record::{Fact, FactKey, FactRecord, LeasedFact};
use crate::store::RecordEntry;
use alloc::vec::Vec;

/// Whether a second attempt of a task would do harm and another device may begin one. A task that names this device alone
/// needs no protection, however long the others do not hear it.
fn must_not_overlap(entry: Option<&RecordEntry>, me: DeviceId) -> bool {
    entry.is_some_and(|entry| {
        let only = &entry.spec().requirements.only_devices;
        entry.spec().side_effects && !(only.len() == 1 && only.contains(&me))
    })
}

impl LeaseHolder {
    /// Continues an attempt under a later lease of this device to itself, which is on disk.
    pub(super) fn continue_as(&mut self, env: &LocalContext, agenda: &mut PendingWork, task: TaskId, later: Epoch) {
        let Some(run) = self.runs.remove(task) else { return };
        agenda.emit(Effect::Continue { task, epoch: run.started_as, later });
        self.runs.insert(task, HeldLease { epoch: later, inc: env.inc(), by: env.me(), ..run });
    }
}

impl Scheduler {
    /// Suspends attempts that other coordinators granted, because this device is isolated.
    pub(crate) fn suspend_isolated(&mut self) {
        let me = self.env.me();
        self.suspend_where(StopReason::Isolated, |entry, run| run.by != me && must_not_overlap(entry, me));
    }

    /// Suspends attempts at the start of a new incarnation: others may have taken over while this device was away.
    /// Leases that have not started name the earlier incarnation and are void.
    pub(crate) fn suspend_after_wake(&mut self) {
        let me = self.env.me();
        self.suspend_where(StopReason::Woke, |entry, run| {
            run.phase == LeasePhase::Waiting || must_not_overlap(entry, me)
        });
    }

    fn suspend_where(&mut self, why: StopReason, which: impl Fn(Option<&RecordEntry>, &HeldLease) -> bool) {
        let runs = self.holder.runs.iter().filter(|(task, run)| {
            // A copy that runs has no side effects (rules 28c, 28e).
            (!run.is_copy || run.phase == LeasePhase::Waiting && why == StopReason::Woke)
                && which(self.store.get(*task), run)
        });
        let runs: Vec<_> = runs.map(|(task, run)| (task, run.started_as, run.phase)).collect();
        for (task, epoch, phase) in runs {
            match phase {
                LeasePhase::Waiting => self.release(task, released(why)),
                LeasePhase::Running if self.holder.suspended.insert(task) => {
                    self.agenda.emit(Effect::Suspend { task, epoch });
                }
                LeasePhase::Running | LeasePhase::Stopping(_) => {}
            }
        }
    }

    /// Lets suspended attempts go on once this device has asked its peers: those whose lease was superseded meanwhile
    /// have been stopped.
    pub(crate) fn resume_suspended(&mut self) {
        if self.holder.suspended.is_empty() || !self.peers.is_synced() || !self.is_disk_healthy() {
            return;
        }
        let (now, limit) = (self.env.now(), self.env.config().isolated);
        let hears = self.peers.all().values().any(|peer| peer.is_up() && now.since(peer.heard()) < limit);
        for task in self.holder.suspended.clone() {
            if (hears || self.has_taken_over(task))
                && self.holder.suspended.remove(&task)
                && let Some(run) = self.holder.runs.get(task)
            {
                self.agenda.emit(Effect::Resume { task, epoch: run.started_as });
            }
        }
    }

    /// Whether this device, which hears nobody, runs a suspended task on its own account. If it has come to coordinate
    /// the task, it grants itself a lease and continues under that one, where it would otherwise start anew.
    fn has_taken_over(&mut self, task: TaskId) -> bool {
        let Some(entry) = self.store.get(task) else { return false };
        let state = entry.record().resolve();
        let Some(lease) = state.lease_to(self.env.me()).copied() else { return false };
        if self.peers.coordinator_of(task, entry, &state, self.is_disk_healthy()) != Some(self.env.me()) {
            return false;
        }
        if lease.by != self.env.me() {
            self.lease_again(task, &lease);
            return false;
        }
        self.holder.runs.get(task).is_some_and(|run| run.epoch == lease.epoch)
    }
}

/// Whether the attempt under the lease `epoch` goes on under another one.
pub(super) fn goes_on(record: &FactRecord, epoch: Epoch, later: &LeasedFact) -> bool {
    let earlier = record.slot_of(&FactKey::Leased(epoch)).and_then(|slot| record.get(slot));
    matches!(earlier, Some(Fact::Leased(earlier)) if later.continues(earlier))
}
