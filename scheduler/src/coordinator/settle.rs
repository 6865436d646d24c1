//! Carries out the coordinator's next step. A decision is a fact, written once and never derived again (rules 7, 24,
//! 25).

use super::duty::Duty;
use super::faults::learn_needs;
use super::{Coordinator, lease_hash, watch_waiting};
use crate::core::{Agenda, Environment, Scheduler};
use crate::device::Devices;
use crate::effect::Event;
use crate::id::{DeviceId, TaskId};
use crate::queue::{Class, Share};
use crate::record::{Fact, Leased, Record, Settled, Verdict};
use crate::session::Peers;
use crate::store::{Entry, Store};
use crate::task::ErrorClass;
use crate::timers::Timer;

impl Coordinator {
    /// Updates the count of this device's open leases by holder.
    fn count_leases(
        &mut self,
        env: &Environment,
        peers: &Peers,
        devices: &Devices,
        store: &mut Store,
        agenda: &mut Agenda,
        task: TaskId,
    ) {
        let Some(entry) = store.get_mut(task) else { return };
        let state = entry.record().resolve();
        let counts = |lease: &&Leased| {
            lease.by == env.me()
                && state.settled.is_none()
                && (lease.to == env.me() || peers.inc_of(lease.to) == Some(lease.to_inc))
        };
        let open = [state.lease.filter(|_| state.closed.is_none()), state.copy.filter(|_| state.copy_closed.is_none())];
        let now = open.map(|lease| lease.filter(counts).map(|lease| (lease.to, lease_hash(task, lease.epoch))));
        if !self.recount(env, entry, task, now) {
            return;
        }
        let mut holders = now.into_iter().flatten().map(|(device, _)| device).filter(|device| *device != env.me());
        if holders.any(|device| self.waiting_at(devices, device) > 0) {
            watch_waiting(env, agenda);
        }
    }

    /// Counts these leases of a task instead of the earlier ones. Returns whether they differ.
    fn recount(
        &mut self,
        env: &Environment,
        entry: &mut Entry,
        task: TaskId,
        now: [Option<(DeviceId, u64)>; 2],
    ) -> bool {
        let before = core::mem::replace(&mut entry.coordinated_mut().counted, now);
        if before == now {
            return false;
        }
        let task_type = &entry.spec().task_type;
        for (device, hash) in before.into_iter().flatten() {
            let took = self.leased.remove(&(device, task)).unwrap_or_default();
            self.account_mut(device).close(hash, took);
            self.changed_devices.insert(device);
        }
        for (device, hash) in now.into_iter().flatten() {
            self.runs.begins(task_type, env.now());
            let takes = self.runs.takes(task_type, device);
            self.leased.insert((device, task), takes);
            self.account_mut(device).open(hash, takes);
        }
        true
    }

    /// Forgets a dropped task: no longer leases it, counts its leases, or awaits its dependencies.
    pub(crate) fn forget(&mut self, env: &Environment, store: &mut Store, task: TaskId) {
        self.awaits.stop(store, task);
        self.queue.remove(task);
        self.copies.remove(task);
        if let Some(entry) = store.get_mut(task) {
            self.recount(env, entry, task, [None; 2]);
        }
    }

    /// Queues a task that may be leased as soon as a device has room.
    fn line_up(&mut self, env: &Environment, peers: &Peers, devices: &Devices, store: &mut Store, task: TaskId) {
        let Some(entry) = store.get_mut(task) else { return };
        learn_needs(env, entry);
        let kept_from = self.kept_from(env, peers, devices, entry);
        // While the task waits, a device may turn out to have crashed with it.
        if !self.queue.contains(task) || !kept_from.is_empty() {
            let share = Share::of(entry.spec(), entry.acceptors().min());
            let class = Class::of(entry.spec(), share, &kept_from);
            self.queue.insert(task, entry.spec(), class, entry.seen().record(), env.now());
        }
    }
}

impl Scheduler {
    /// Does what this device should do now about a task.
    pub(crate) fn coordinate(&mut self, task: TaskId) {
        let Self { env, agenda, store, peers, devices, coordinator, .. } = self;
        coordinator.count_leases(env, peers, devices, store, agenda, task);
        self.ask_in_place_of_others(task);
        let Some(entry) = self.store.get(task) else { return };
        let duty = self.case(task, entry).duty();
        let awaits = entry.coordinated().awaits;
        if !matches!(duty, Duty::Copy { .. }) {
            self.coordinator.copies.remove(task);
        }
        if duty != Duty::Lease {
            self.coordinator.queue.remove(task);
        }
        if awaits && !matches!(duty, Duty::Await | Duty::RecordDependencies(_)) {
            self.coordinator.awaits.stop(&mut self.store, task);
        }
        match duty {
            Duty::Nothing => self.agenda.clear(Timer::Task(task)),
            Duty::Wait(until) => self.agenda.set(Timer::Task(task), until),
            Duty::Await => {
                let Self { env, store, replication, agenda, coordinator, .. } = self;
                coordinator.awaits.start(env, store, replication, agenda, task);
            }
            Duty::RecordDependencies(done) => done.into_iter().for_each(|done| self.write(task, Fact::DepDone(done))),
            Duty::Lease => {
                let Self { env, agenda, store, peers, devices, coordinator, .. } = self;
                agenda.clear(Timer::Task(task));
                coordinator.line_up(env, peers, devices, store, task);
            }
            Duty::Copy { since, until } => {
                self.agenda.set(Timer::Task(task), until);
                self.coordinator.copies.insert(task, since);
            }
            Duty::Settle(verdict) => self.settle(task, verdict),
            Duty::Commit(committed) => self.write(task, Fact::Committed(committed)),
        }
    }

    pub(super) fn settle(&mut self, task: TaskId, verdict: Verdict) {
        let Some(entry) = self.store.get(task) else { return };
        let state = entry.record().resolve();
        let seen = state.settled.map_or(0, |settled| settled.term.saturating_add(1));
        let fenced = state.fence.map_or(0, |lease| lease.epoch.term());
        let term = self.peers.term().max(fenced).max(seen).max(Settled::BY_HOLDER + 1);
        let (by, by_inc, round) = (self.env.me(), self.env.inc(), state.round);
        let outbid = state.settled.map(|settled| settled.by).filter(|other| *other != by);
        if let Some(other) = outbid.filter(|other| self.peers.is_up(*other))
            && let Some(entry) = self.store.get_mut(task)
        {
            // With the same facts it would not have acted: it lacks some that it has acknowledged.
            entry.replicas_mut().doubt(other);
        }
        self.write(task, Fact::Settled(Settled { round, term, by, by_inc, verdict }));
    }
}

/// The alert for a task that this device decided to fail after its last attempt. Tasks that failed only because of a
/// dependency had no attempt, and the alert was about that one.
pub(crate) fn alert(me: DeviceId, task: TaskId, record: &Record) -> Option<Event> {
    let state = record.resolve();
    let verdict = &state.settled.filter(|settled| settled.by == me)?.verdict;
    let told = state.outcome.and_then(|outcome| outcome.error.as_ref()).map(|(_, message)| message.clone());
    let (class, message) = match verdict {
        Verdict::Failed { class: ErrorClass::DependencyFailed, .. } | Verdict::Result(_) | Verdict::Cancelled => None,
        Verdict::Failed { class, message, .. } => Some((*class, message.clone())),
        Verdict::Timeout(_) => Some((ErrorClass::Timeout, told.unwrap_or_default())),
    }?;
    Some(Event::Alert { task, class, message, attempts: state.lease.map_or(0, |lease| lease.attempt) })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::Epoch;
    use crate::task::TaskSpec;
    use crate::time::Mono;
    use alloc::sync::Arc;

    #[test]
    fn a_lease_counts_until_its_task_is_dropped() {
        let (me, task) = (DeviceId([1; 16]), TaskId([7; 16]));
        let (env, peers, mut agenda) = (Environment::of_test(me, Mono(1)), Peers::new(me), Agenda::default());
        let (devices, mut store) = (Devices::new(me, env.inc(), 0), Store::new(me));
        let (epoch, inc) = (Epoch::new(1, 0, 0), env.inc());
        let lease = Leased {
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
        store.add(task, Arc::new(TaskSpec::default()), env.now());
        store.get_mut(task).unwrap().merge(&Fact::Leased(lease), env.now());

        let mut coordinator = Coordinator::default();
        coordinator.count_leases(&env, &peers, &devices, &mut store, &mut agenda, task);
        assert_eq!(coordinator.counted_at(me), (1, lease_hash(task, epoch)));
        coordinator.forget(&env, &mut store, task);
        assert_eq!(coordinator.counted_at(me), (0, 0));
    }
}
