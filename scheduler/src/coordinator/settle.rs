//! Carries out the coordinator's next step. A decision is a fact, written once and never derived again (rules 7, 24,
//! 25).

use super::coordinated::CountedLease;
use super::faults::{learn_needs, traits_of};
use super::locality::learn_data;
use super::next_action::NextAction;
use super::{Coordinator, lease_hash, watch_waiting};
use crate::core::{LocalContext, PendingWork, Scheduler};
use crate::device::DeviceRecords;
use crate::effect::SchedulerEvent;
use crate::id::{DeviceId, TaskId};
use crate::queue::{SubmitterShare, TaskClass};
use crate::record::{Fact, FactRecord, SettledFact, TaskVerdict};
use crate::service::is_replica;
use crate::session::PeerSessions;
use crate::store::{RecordEntry, RecordStore};
use crate::task::ErrorClass;
use crate::time::MonoTime;
use crate::timers::TimerKind;

impl Coordinator {
    /// Updates the count of this device's open leases by holder.
    fn count_leases(
        &mut self,
        env: &LocalContext,
        peers: &PeerSessions,
        devices: &DeviceRecords,
        store: &mut RecordStore,
        agenda: &mut PendingWork,
        task: TaskId,
    ) {
        let Some(entry) = store.get_mut(task) else { return };
        let state = entry.record().resolve();
        let leases = [(state.lease, state.closed), (state.copy, state.copy_closed)].map(|(lease, closed)| {
            let lease = lease?;
            let counts = closed.is_none()
                && lease.by == env.me()
                && state.settled.is_none()
                && (lease.to == env.me() || peers.inc_of(lease.to) == Some(lease.to_inc));
            counts.then(|| CountedLease { holder: lease.to, hash: lease_hash(task, lease.epoch) })
        });
        if !self.recount(env, entry, task, leases) {
            return;
        }

        let mut holders = leases.into_iter().flatten().map(|lease| lease.holder).filter(|device| *device != env.me());
        if holders.any(|device| self.waiting_at(devices, device) > 0) {
            watch_waiting(env, agenda);
        }
    }

    /// Counts these leases of a task instead of the earlier ones. Returns whether they differ.
    fn recount(
        &mut self,
        env: &LocalContext,
        entry: &mut RecordEntry,
        task: TaskId,
        leases: [Option<CountedLease>; 2],
    ) -> bool {
        let before = core::mem::replace(&mut entry.coordinated_mut().counted, leases);
        if before == leases {
            return false;
        }
        // The task no longer has both a lease and a copy.
        if leases.contains(&None) {
            self.end_backup(env.now(), task, entry);
        }

        let task_type = &entry.spec().task_type;
        let ended = before.into_iter().filter(|lease| !leases.contains(lease)).flatten();
        for CountedLease { holder: device, hash } in ended {
            let took = self.leased.remove(&(device, task)).unwrap_or_default();
            self.account_mut(device).close(hash, took);
            self.siblings.note_closed(device, task);
            self.sightings.closed(env, entry, device);
            self.note_arrival(env, entry, device, task);
            self.changed_devices.insert(device);
        }

        let begun = leases.into_iter().filter(|lease| !before.contains(lease)).flatten();
        for CountedLease { holder: device, hash } in begun {
            if !is_replica(entry.spec()) {
                self.runs.begins(task_type, entry.coordinated().size(), device, env.now());
            }
            let takes = self.runs.takes(task_type, entry.coordinated().size(), device);
            self.leased.insert((device, task), takes);
            self.account_mut(device).open(hash, takes);
            self.siblings.note_leased(env, entry, device, task);
            self.sightings.leased(env, entry, device);
        }
        true
    }

    /// Forgets a dropped task: no longer leases it, counts its leases, or awaits its dependencies.
    pub(crate) fn forget(&mut self, env: &LocalContext, store: &mut RecordStore, task: TaskId) {
        self.awaits.stop(store, task);
        self.queue.remove(task);
        self.copies.remove(task);
        self.takeovers.unwatch(task);
        if let Some(entry) = store.get_mut(task) {
            self.recount(env, entry, task, [None; 2]);
        }
    }

    /// Queues a task that may be leased as soon as a device has room.
    fn line_up(
        &mut self,
        env: &LocalContext,
        peers: &PeerSessions,
        devices: &DeviceRecords,
        store: &mut RecordStore,
        task: TaskId,
    ) {
        let Some(entry) = store.get_mut(task) else { return };
        learn_needs(env, entry);
        learn_data(env, entry);

        let entry = &store.entries()[&task];
        self.note_job(env, store, entry);

        let kept_from = self.kept_from(env, peers, devices, entry);
        // A queued task is inserted again if it has devices to avoid, because these are part of its class and may have
        // changed: while the task waits, a device may turn out to have crashed with it.
        if !self.queue.contains(task) || !kept_from.is_empty() {
            let share = SubmitterShare::of(entry.spec(), entry.acceptors().min());
            let job = traits_of(env, entry).awaited.map(|place| place.job);
            let class = TaskClass::of(entry.spec(), share, &kept_from).sized(entry.coordinated().size(), job);
            let class = class.in_job(traits_of(env, entry).job);
            self.queue.insert(task, entry.spec(), class, entry.seen().record(), env.now());
            if crate::service::is_beside(entry.spec()) {
                self.beside.insert(task);
            }
        }
    }
}

impl Scheduler {
    /// Carries out this device's next step as the coordinator of a task.
    pub(crate) fn coordinate(&mut self, task: TaskId) {
        let Self { env, agenda, store, peers, devices, coordinator, .. } = self;
        coordinator.count_leases(env, peers, devices, store, agenda, task);
        self.ask_in_place_of_others(task);

        let Some(entry) = self.store.get(task) else { return };
        let action = self.decision_inputs(task, entry).next_action();
        let awaits = entry.coordinated().awaits;

        if !matches!(action, NextAction::Copy { .. }) {
            self.coordinator.copies.remove(task);
        }
        if !matches!(action, NextAction::Watch(_)) {
            self.coordinator.takeovers.unwatch(task);
        }
        if action != NextAction::Lease {
            self.coordinator.queue.remove(task);
        }
        if awaits && !matches!(action, NextAction::Await | NextAction::RecordDependencies(_)) {
            self.coordinator.awaits.stop(&mut self.store, task);
        }

        match action {
            NextAction::Nothing => self.agenda.clear(TimerKind::Task(task)),
            NextAction::Wait(until) => self.agenda.set(TimerKind::Task(task), until),
            NextAction::Await => {
                let Self { env, store, replication, agenda, coordinator, .. } = self;
                coordinator.awaits.start(env, store, replication, agenda, task);
            }
            NextAction::RecordDependencies(done) => {
                for dependency in done {
                    self.write(task, Fact::DepDone(dependency));
                }
            }
            NextAction::Lease => {
                let Self { env, agenda, store, peers, devices, coordinator, .. } = self;
                agenda.clear(TimerKind::Task(task));
                coordinator.line_up(env, peers, devices, store, task);
            }
            NextAction::Copy { since, until } => {
                self.agenda.set(TimerKind::Task(task), until);
                self.coordinator.copies.insert(task, since);
            }
            NextAction::Watch(until) => {
                self.agenda.set(TimerKind::Task(task), until);
                self.coordinator.takeovers.watch(task);
            }
            NextAction::Settle(verdict) => self.settle(task, verdict),
            NextAction::AwaitCopy(until) => {
                self.agenda.set(TimerKind::Task(task), until);
                if let Some(entry) = self.store.get_mut(task) {
                    entry.coordinated_mut().copy_due = until;
                }
            }
            NextAction::Commit(committed) => {
                let now = self.env.now();
                let due = self.store.entries()[&task].coordinated().copy_due;
                // If this commit has waited for a second disk in vain, the next ones wait only briefly for a while.
                if due > MonoTime(0) && now >= due.max(self.coordinator.copies_late_until) && committed.disks == 1 {
                    self.coordinator.copies_late_until = now + self.env.config().patience;
                }
                self.write(task, Fact::Committed(committed));
            }
        }
    }

    /// Writes the decision about how a task ended, in a term that outranks any earlier decision.
    pub(crate) fn settle(&mut self, task: TaskId, verdict: TaskVerdict) {
        let Some(entry) = self.store.get(task) else { return };
        let state = entry.record().resolve();
        let above_settled = state.settled.map_or(0, |settled| settled.term.saturating_add(1));
        let fenced = state.fence.map_or(0, |lease| lease.epoch.term());
        let term = self.peers.term().max(fenced).max(above_settled).max(SettledFact::BY_HOLDER + 1);
        let by = self.env.me();
        let by_inc = self.env.inc();
        let round = state.round;

        let outbid = state.settled.map(|settled| settled.by).filter(|other| *other != by);
        if let Some(other) = outbid.filter(|other| self.peers.is_up(*other))
            && let Some(entry) = self.store.get_mut(task)
        {
            // The other device is online, and would not have decided if it had all the facts that this one has. So it must
            // have lost some that it once acknowledged, and is sent the whole record again.
            entry.replicas_mut().doubt(other);
        }

        self.write(task, Fact::Settled(SettledFact { round, term, by, by_inc, verdict }));
    }
}

/// The alert for a task that this device decided to fail after its last attempt. A task that failed only because of a
/// dependency gets none: it had no attempt, and the dependency has its own alert.
pub(crate) fn alert(me: DeviceId, task: TaskId, record: &FactRecord) -> Option<SchedulerEvent> {
    let state = record.resolve();
    let verdict = &state.settled.filter(|settled| settled.by == me)?.verdict;
    let (class, message) = match verdict {
        TaskVerdict::Failed { class: ErrorClass::DependencyFailed, .. }
        | TaskVerdict::Result(_)
        | TaskVerdict::Cancelled => return None,
        TaskVerdict::Failed { class, message, .. } => (*class, message.clone()),
        TaskVerdict::Timeout(_) => {
            let error = state.outcome.and_then(|outcome| outcome.error.as_ref());
            (ErrorClass::Timeout, error.map(|(_, message)| message.clone()).unwrap_or_default())
        }
    };
    Some(SchedulerEvent::Alert { task, class, message, attempts: state.lease.map_or(0, |lease| lease.attempt) })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::Epoch;
    use crate::record::LeasedFact;
    use crate::task::TaskSpec;
    use alloc::sync::Arc;

    #[test]
    fn a_lease_counts_until_its_task_is_dropped() {
        let (me, task) = (DeviceId([1; 16]), TaskId([7; 16]));
        let (env, peers, mut agenda) =
            (LocalContext::of_test(me, MonoTime(1)), PeerSessions::new(me), PendingWork::default());
        let (devices, mut store) = (DeviceRecords::new(me, env.inc(), 0), RecordStore::new(me));
        let (epoch, inc) = (Epoch::new(1, 0, 0), env.inc());
        let lease = LeasedFact {
            epoch,
            to: me,
            to_inc: inc,
            by: me,
            by_inc: inc,
            attempt: 1,
            losses: 0,
            score_ppm: 0,
            copy_of: None,
        };
        store.add(task, Arc::new(TaskSpec::idempotent()), env.now());
        store.get_mut(task).unwrap().merge(&Fact::Leased(lease), env.now());

        let mut coordinator = Coordinator::default();
        coordinator.count_leases(&env, &peers, &devices, &mut store, &mut agenda, task);
        assert_eq!(coordinator.counted_at(me), (1, lease_hash(task, epoch)));
        coordinator.forget(&env, &mut store, task);
        assert_eq!(coordinator.counted_at(me), (0, 0));
    }
}
