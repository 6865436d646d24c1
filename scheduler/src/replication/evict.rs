//! Evicts ended records from memory.

use super::catch_up::is_left_to_digests;
use super::{RecordReplicator, push_targets};
use crate::core::Scheduler;
use crate::id::{DeviceId, TaskId};
use crate::store::RecordEntry;
use crate::timers::TimerKind;

impl Scheduler {
    /// Examines the records that have been queued long enough.
    pub(crate) fn settle_quiet(&mut self) {
        let mut is_any_due = false;
        while let Some(task) = self.replicator().next_quiet() {
            let is_held = self.holder.runs().get(task).is_some();
            self.replicator().examine(task, is_held);
            is_any_due = true;
        }
        if is_any_due {
            self.replicator().look_when_quiet();
        }
    }
}

impl RecordReplicator<'_> {
    /// Queues a record to be examined once it has not changed for a while.
    pub(crate) fn watch_quiet(&mut self, task: TaskId) {
        let Some(entry) = self.store.get(task) else { return };
        let changed = entry.digested().hash() != Some(entry.record().hash());
        if changed {
            self.summing().remove(task);
        }
        if let Some(entry) = self.store.get_mut(task)
            && !entry.digested().watched
            && (changed || entry.has_ended())
        {
            entry.digested_mut().watched = true;
            self.replication.quiet.push_back((self.env.now(), task));
            self.look_when_quiet();
        }
    }

    /// The head of the queue is always due first.
    fn look_when_quiet(&mut self) {
        if let Some((since, _)) = self.replication.quiet.front() {
            self.agenda.set(TimerKind::Quiet, *since + self.env.config().digest_quiet);
        }
    }

    /// Takes the next record that has been queued long enough to be examined.
    fn next_quiet(&mut self) -> Option<TaskId> {
        let now = self.env.now();
        let quiet = self.env.config().digest_quiet;
        self.replication.quiet.pop_front_if(|(since, _)| now >= *since + quiet).map(|(_, task)| task)
    }

    /// Examines a record that was queued long enough: if it has not changed, it is added to the digests and evicted if
    /// possible. `is_held` tells whether this device holds a lease of the task.
    fn examine(&mut self, task: TaskId, is_held: bool) {
        let now = self.env.now();
        let quiet = self.env.config().digest_quiet;
        let still = self.store.get(task).is_some_and(|entry| !entry.seen().is_recent(now, quiet) && entry.is_saved());
        if still {
            if self.store.get(task).is_some_and(|entry| entry.digested().summed.is_none()) {
                self.summing().add(task);
            }
            if !is_held {
                self.evict(task);
            }
        }
        if let Some(entry) = self.store.get_mut(task) {
            // Records that cannot be evicted yet stay queued.
            let stays = !still || entry.has_ended();
            entry.digested_mut().watched = stays;
            if stays {
                self.replication.quiet.push_back((now, task));
            }
        }
    }

    /// Evicts a record if it has ended and nothing here needs it.
    fn evict(&mut self, task: TaskId) {
        let Some(entry) = self.store.get(task) else { return };
        let state = entry.record().resolve();
        let needed = !entry.has_ended()
            || !state.is_reportable()
            || entry.coordinated().open_leases() > 0
            || self.agenda.is_due(task);
        if needed {
            return;
        }

        let Some((hash, sharers)) = entry.digested().summed.clone() else { return };
        if !self.is_cared_for(task, entry, &sharers) {
            return;
        }
        let stored = entry.complete_replicas().collect();
        // It stays in the digests with the same hash.
        self.store.evict(task, hash, stored);
    }

    /// Whether every device that should have the whole record has it, or will be found out by a digest.
    fn is_cared_for(&self, task: TaskId, entry: &RecordEntry, sharers: &[DeviceId]) -> bool {
        let has_all = |device: DeviceId| entry.is_complete_at(device);
        let compares = sharers.contains(&self.env.me());
        let here = |device: DeviceId| self.peers.is_in_session(device);
        let targets = push_targets(self.env, self.peers, task, entry);
        let is_found_out =
            |device: DeviceId| sharers.contains(&device) && !here(device) || is_left_to_digests(entry, device);
        targets.iter().all(|device| has_all(*device) || is_found_out(*device))
            && (compares || sharers.iter().any(|device| has_all(*device)))
    }
}
