//! Decides whether a replica is failing. The status of its service and the notifications both follow from this.

use rc_node_base::clock;
use rc_node_model::conventions::WATCHED_TIME;
use rc_node_model::serve::{ReplicaNote, ServiceSpec};
use rc_scheduler::service::{ReplicaStage, ReplicaState, listed_replicas};
use rc_scheduler::{DeviceFault, DeviceId, Epoch, Fact, LeaseEnd, SchedulerView, TaskId};

/// A failure of a replica's program.
#[derive(Clone)]
pub(crate) struct ReplicaFailure {
    pub(crate) attempt: (TaskId, Epoch),
    pub(crate) device: DeviceId,
    pub(crate) error: String,
    /// The program has not run well since.
    pub(crate) is_current: bool,
}

/// The crash loop of a replica, or else its last attempt that has failed.
pub(super) fn last_failure(view: SchedulerView<'_>, replica: &ReplicaState<'_>) -> Option<ReplicaFailure> {
    let note = replica.holder.and_then(|at| listed_replicas(&at.capacity).find(|(id, _)| *id == replica.id));
    let crash_loop = note.and_then(|(_, note)| ReplicaNote::decode(note)?.crash_loop);
    crash_loop.and_then(|error| of_running(view, replica, error)).or_else(|| failed_attempt(view, replica))
}

fn of_running(view: SchedulerView<'_>, replica: &ReplicaState<'_>, error: &str) -> Option<ReplicaFailure> {
    let lease = view.record(replica.task)?.resolve().lease?;
    let attempt = (replica.task, lease.epoch);
    Some(ReplicaFailure { attempt, device: lease.to, error: error.to_owned(), is_current: true })
}

fn failed_attempt(view: SchedulerView<'_>, replica: &ReplicaState<'_>) -> Option<ReplicaFailure> {
    let record = view.record(replica.task)?;
    let floor = record.resolve().floor;
    let is_last = replica.failure.is_some();
    let leases_after = |epoch| record.facts().filter(|it| matches!(it, Fact::Leased(it) if it.epoch > epoch)).count();
    let failed = record.facts().filter_map(|fact| {
        let Fact::Closed(closed) = fact else { return None };
        let LeaseEnd::Finished(end) = &closed.close else { return None };
        let has_run = end.device_fault() != Some(DeviceFault::Unable) && !end.waits_for_data();
        let error = end.error.as_ref().filter(|_| closed.epoch > floor && (is_last || has_run))?.1.clone();
        // The next attempt has to pass its trial first.
        let is_current = is_last || replica.stage.is_on_trial() && leases_after(closed.epoch) == 1;
        Some(ReplicaFailure { attempt: (replica.task, closed.epoch), device: closed.by, error, is_current })
    });
    failed.max_by_key(|failure| failure.attempt)
}

/// The course of the highest revision that a service has had since this node started. The records of a revision that is
/// withdrawn (rules 33f and 33g) look like any that were cancelled.
#[derive(Clone, Default)]
pub(crate) struct LatestRevision {
    revision: u64,
    /// The revision that counts now.
    current: u64,
    is_watched: bool,
    was_ready: bool,
    failure: Option<ReplicaFailure>,
}

impl LatestRevision {
    /// Takes in the newest definition and the replicas.
    pub(super) fn update(&mut self, view: SchedulerView<'_>, newest: &ServiceSpec, replicas: &[ReplicaState<'_>]) {
        if newest.revision > self.current {
            let is_watched = newest.watched == Some(newest.revision);
            *self = Self { revision: newest.revision, is_watched, ..Self::default() };
        }
        self.current = newest.revision;

        for replica in replicas.iter().filter(|replica| replica.id.revision == self.revision) {
            self.was_ready |= replica.is_ready;
            let died = || of_running(view, replica, "the program ended within its first minute");
            let failure =
                last_failure(view, replica).or_else(|| died().filter(|_| replica.stage == ReplicaStage::Died));
            self.failure = failure.or(self.failure.take());
        }
    }

    /// Whether a replica has the revision that counts now.
    pub(super) const fn is_current(&self, replica: &ReplicaState<'_>) -> bool {
        replica.id.revision == self.current
    }

    /// The failure for which this revision was withdrawn.
    pub(crate) fn withdrawal(&self) -> Option<ReplicaFailure> {
        let failure = self.failure.clone().filter(|_| self.revision > self.current)?;
        let error = format!("an update was withdrawn: {}", failure.error);
        Some(ReplicaFailure { error, is_current: false, ..failure })
    }

    /// Whether its author has seen it fail at a terminal, and still has time to mend it.
    pub(crate) fn is_attended(&self) -> bool {
        let is_recent = u128::from(clock::now().wall_ms.abs_diff(self.revision)) < WATCHED_TIME.as_millis();
        self.has_failed_in_sight() && self.revision == self.current && is_recent
    }

    /// Whether `serve add` was still waiting at a terminal when it failed.
    pub(crate) const fn has_failed_in_sight(&self) -> bool {
        self.is_watched && !self.was_ready
    }
}
