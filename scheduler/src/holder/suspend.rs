//! Suspends attempts instead of stopping them, and resumes each when its last cause has ended.
//!
//! One cause, *isolation*, is decided here. When this device hears nobody or has been away, another device may be about
//! to start the task again, so the attempt must not go on. It is only suspended, so that a short silence does not cost
//! its work (rule 27). `reclaim.rs` and `lend.rs` have the other causes.

use super::run::released;
use super::{HeldLease, LeaseHolder, LeasePhase};
use crate::core::{LocalContext, PendingWork, Scheduler};
use crate::effect::{Effect, StopReason};
use crate::id::{DeviceId, Epoch, TaskId};
use crate::record::{Fact, FactKey, FactRecord, LeasedFact};
use crate::store::RecordEntry;
use crate::suspension::{SuspensionCause, suspends_commands};
use crate::time::{MonoTime, TimeSpan};
use alloc::collections::BTreeSet;
use alloc::vec::Vec;

/// The state of a suspended attempt.
#[derive(Clone, Debug)]
pub(super) struct Suspension {
    causes: BTreeSet<SuspensionCause>,
    /// The task to which the attempt has lent its slot.
    pub(super) borrower: Option<TaskId>,
    pub(super) since: MonoTime,
    pub(super) since_wall_ms: u64,
    /// The device's free memory at the start of the suspension.
    pub(super) free_bytes: u64,
}

impl Suspension {
    pub(super) fn has(&self, cause: SuspensionCause) -> bool {
        self.causes.contains(&cause)
    }
}

/// Whether a second attempt of a task would do harm and another device may begin one. A task that names this device alone
/// needs no protection, however long the others do not hear it.
fn must_not_overlap(entry: Option<&RecordEntry>, me: DeviceId) -> bool {
    entry.is_some_and(|entry| {
        let only = &entry.spec().requirements.only_devices;
        entry.spec().side_effects && !(only.len() == 1 && only.contains(&me))
    })
}

impl LeaseHolder {
    /// Why an attempt is suspended, if it is. Of several causes this is the first in their order, so it is `Isolation`
    /// only if there is no other.
    pub(crate) fn suspension_cause(&self, task: TaskId) -> Option<SuspensionCause> {
        self.suspended.get(&task)?.causes.first().copied()
    }

    /// Whether an attempt is suspended because another device may be about to start its task.
    pub(crate) fn is_isolated(&self, task: TaskId) -> bool {
        self.suspended.get(&task).is_some_and(|suspension| suspension.has(SuspensionCause::Isolation))
    }

    /// The attempts that are suspended for this cause, and perhaps for others.
    pub(super) fn suspended_by(&self, cause: SuspensionCause) -> Vec<TaskId> {
        self.suspended.iter().filter(|(_, it)| it.has(cause)).map(|(task, _)| *task).collect()
    }

    /// How long the command of an attempt has run, without its suspensions.
    pub(super) fn run_time(&self, task: TaskId, now: MonoTime) -> TimeSpan {
        let until = self.suspended.get(&task).map_or(now, |suspension| suspension.since);
        // Moving the start by the length of the past suspensions leaves them out. Without a start, the time is zero.
        let shifted_start = self.runs.get(task).and_then(|run| Some(run.command_started? + run.suspended_for));
        until.since(shifted_start.unwrap_or(until))
    }

    /// Continues an attempt under a later lease of this device to itself, which is on disk.
    pub(super) fn continue_as(&mut self, env: &LocalContext, agenda: &mut PendingWork, task: TaskId, later: Epoch) {
        let Some(run) = self.runs.remove(task) else { return };
        agenda.emit(Effect::Continue { task, epoch: run.started_as, later });
        self.runs.insert(task, HeldLease { epoch: later, inc: env.inc(), by: env.me(), ..run });
        self.long_commands.review_now();
    }
}

impl Scheduler {
    /// Suspends a running attempt, or adds a cause to its suspension.
    pub(super) fn suspend(&mut self, task: TaskId, cause: SuspensionCause) {
        let Some(run) = self.holder.runs.get(task) else { return };
        let suspension = self.holder.suspended.entry(task).or_insert(Suspension {
            causes: BTreeSet::new(),
            borrower: None,
            since: self.env.now(),
            since_wall_ms: self.env.wall_ms(),
            free_bytes: self.devices.own().capacity.memory_available_bytes.unwrap_or(0),
        });

        if suspension.causes.is_empty() {
            self.agenda.emit(Effect::Suspend { task, epoch: run.started_as });
        }
        suspension.causes.insert(cause);
        self.note_disturbance(task, cause);
        self.holder.long_commands.review_now();
    }

    /// Ends one cause of a suspension, and resumes the attempt if that was the last.
    pub(super) fn lift_suspension(&mut self, task: TaskId, cause: SuspensionCause) {
        let Some(suspension) = self.holder.suspended.get_mut(&task) else { return };
        suspension.causes.remove(&cause);
        self.holder.long_commands.review_now();
        if !suspension.causes.is_empty() {
            return;
        }

        let length = self.env.now().since(suspension.since);
        self.holder.suspended.remove(&task);
        let Some(run) = self.holder.runs.get_mut(task) else { return };
        // A suspension before the start of the command has taken nothing from its run time.
        if run.command_started.is_some() {
            run.suspended_for = run.suspended_for + length;
        }
        run.live_told.clear();
        self.agenda.emit(Effect::Resume { task, epoch: run.started_as });
    }

    /// Counts the device's sleep as a suspension of the commands that were running.
    pub(crate) fn discount_sleep(&mut self, slept: TimeSpan) {
        if !suspends_commands(&self.devices.own().capacity) {
            return;
        }

        for (task, run) in self.holder.runs.iter_mut() {
            if run.command_started.is_some() && !self.holder.suspended.contains_key(&task) {
                run.suspended_for = run.suspended_for + slept;
                self.holder.long_commands.review_now();
            }
        }
    }

    /// Suspends attempts that other coordinators granted, because this device is isolated.
    pub(crate) fn suspend_isolated(&mut self) {
        let me = self.env.me();
        // Only tasks that may run twice at once get copies (rules 28c, 28e), so a copy need not be suspended.
        self.suspend_where(StopReason::Isolated, |entry, run| {
            !run.is_copy && run.by != me && must_not_overlap(entry, me)
        });
    }

    /// Suspends attempts at the start of a new incarnation: others may have taken over while this device was away.
    /// Leases that have not started name the earlier incarnation and are void.
    pub(crate) fn suspend_after_wake(&mut self) {
        let me = self.env.me();
        self.suspend_where(StopReason::Woke, |entry, run| {
            let is_void = run.phase == LeasePhase::Waiting;
            // A copy that has started goes on, as in `suspend_isolated`.
            is_void || (!run.is_copy && must_not_overlap(entry, me))
        });
    }

    /// Suspends the running attempts that `which` selects, and releases the selected leases that still wait.
    fn suspend_where(&mut self, why: StopReason, which: impl Fn(Option<&RecordEntry>, &HeldLease) -> bool) {
        let runs = self.holder.runs.iter().filter(|(task, run)| which(self.store.get(*task), run));
        let runs: Vec<_> = runs.map(|(task, run)| (task, run.phase)).collect();

        for (task, phase) in runs {
            match phase {
                LeasePhase::Waiting => self.release(task, released(why)),
                LeasePhase::Running => self.suspend(task, SuspensionCause::Isolation),
                LeasePhase::Stopping(_) => {}
            }
        }
    }

    /// Ends the isolation of attempts once this device has asked its peers. By then, an attempt whose lease was
    /// superseded meanwhile has been stopped.
    pub(crate) fn resume_isolated(&mut self) {
        let isolated = self.holder.suspended_by(SuspensionCause::Isolation);
        if isolated.is_empty() || !self.peers.is_synced() || !self.is_disk_healthy() {
            return;
        }

        let now = self.env.now();
        let limit = self.env.config().isolated;
        let hears = self.peers.all().values().any(|peer| peer.is_up() && now.since(peer.heard()) < limit);
        for task in isolated {
            if hears || self.try_to_take_over(task) {
                self.lift_suspension(task, SuspensionCause::Isolation);
            }
        }
    }

    /// For a device that hears nobody: if it has come to coordinate a suspended task, it leases the task to itself, so
    /// that the attempt continues instead of starting anew. Returns whether the takeover is complete.
    ///
    /// That takes at least two calls. The first grants the lease and returns `false`. Once the lease is on disk and `hold`
    /// has moved the attempt to it, the next call returns `true`.
    fn try_to_take_over(&mut self, task: TaskId) -> bool {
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
