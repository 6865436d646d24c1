//! Decides whether this device coordinates a task and what to do next, from the task's facts and from which peers are
//! online (rules 22 to 25).
//!
//! "Replica" has two meanings here. The replicas of a task are the devices that store its record. [`is_replica`] tells
//! whether the task is one instance of a service.

use super::Coordinator;
use super::crash::crashed_too_often;
use super::faults::traits_of;
use super::suspended::suspension_of;
use crate::catalog::ENTRY_TYPES;
use crate::core::{LocalContext, Scheduler};
use crate::device::DeviceRecords;
use crate::holder::{LeaseHolder, LeasePhase};
use crate::id::{DeviceId, Epoch, TaskId};
use crate::record::{
    AttemptOutcome, ClosedFact, CommittedFact, DepDone, Fact, LeaseEnd, LeasedFact, ResolvedState, TaskVerdict,
};
use crate::replication::{push_targets, rendezvous};
use crate::retention::is_hold;
use crate::service::is_replica;
use crate::session::{PeerLiveness, PeerSession, PeerSessions};
use crate::store::RecordEntry;
use crate::task::ErrorClass;
use crate::time::{MonoTime, TimeSpan};
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

/// The coordinator's next step for a task.
#[derive(Clone, PartialEq, Debug)]
pub(crate) enum NextAction {
    /// Another device coordinates it, or nothing can be done before something happens.
    Nothing,
    /// Evaluate the task again at this time.
    Wait(MonoTime),
    /// Query its dependencies.
    Await,
    /// Record that some dependencies have completed.
    RecordDependencies(Vec<DepDone>),
    /// Find a device to lease it to.
    Lease,
    /// Find a device for a copy of the running attempt (rule 28c); look again later if there is none.
    Copy {
        /// Since when the attempt is a straggler.
        since: MonoTime,
        /// When to look at the attempt itself again.
        until: MonoTime,
    },
    /// An idle slot may take the attempt over (rule 28e); look again at this time.
    Watch(MonoTime),
    /// Decide how the task ended.
    Settle(TaskVerdict),
    /// Wait for another device to store the decision, but only until this time.
    AwaitCopy(MonoTime),
    /// Commit the decision: from now on it may be reported.
    Commit(CommittedFact),
}

impl NextAction {
    /// The task fails with the error of this outcome.
    pub(super) fn fail(epoch: Epoch, outcome: &AttemptOutcome) -> Self {
        let Some((class, message)) = &outcome.error else { return Self::Nothing };
        Self::Settle(match class {
            ErrorClass::Timeout => TaskVerdict::Timeout(epoch),
            class => TaskVerdict::Failed { class: *class, message: message.clone(), epoch: Some(epoch) },
        })
    }

    /// The task fails because its devices were lost.
    const fn lost(message: String) -> Self {
        Self::Settle(TaskVerdict::Failed { class: ErrorClass::DeviceLost, message, epoch: None })
    }
}

/// Pause before the next lease after one that ended without the task's fault, multiplied by the number of such ends.
pub(super) const LOSS_PAUSE: TimeSpan = TimeSpan::from_ms(250);
/// Pause before a task looks for its data again although no device has returned: a user may have stored it anew.
const DATA_PAUSE: TimeSpan = TimeSpan::from_secs(3_600);
/// The short wait of a commit for a second disk. It applies to tasks of `map`, and to all tasks for a while after a commit
/// has waited in vain.
const LATE_COPY_WAIT: TimeSpan = TimeSpan::from_ms(100);
/// This many ends without the task's fault cost no pause.
pub(super) const LOSSES_FREE: u32 = 2;
/// In place of a time: no other device can be about to write a task's first lease. Earlier than every real time.
const NO_DISPUTE: MonoTime = MonoTime(0);

/// The state of an attempt: its lease, and the copy of it, if there is one.
enum AttemptState {
    /// There is no lease.
    NoLease,
    /// All holders have released or lost it.
    Over,
    /// A holder has it; evaluate the task again at this time.
    Open(MonoTime),
}

impl PeerSessions {
    /// Whether a device can coordinate, as far as this one knows. `is_disk_healthy` tells whether this device's own
    /// disk works.
    fn is_willing(&self, device: DeviceId, is_disk_healthy: bool) -> bool {
        if device == self.me() { is_disk_healthy } else { self.get(device).is_some_and(PeerSession::may_coordinate) }
    }

    /// The device that coordinates a task (rule 22). `is_disk_healthy` tells whether this device's own disk works.
    pub(crate) fn coordinator_of(
        &self,
        task: TaskId,
        entry: &RecordEntry,
        state: &ResolvedState<'_>,
        is_disk_healthy: bool,
    ) -> Option<DeviceId> {
        let is_willing = |device: DeviceId| self.is_willing(device, is_disk_healthy);
        if let Some(lease) = state.lease
            && is_willing(lease.by)
            && self.may_coordinate(lease.by, entry)
        {
            return Some(lease.by);
        }

        // A task with an idempotency key (a keyed task) may be accepted by two devices at once without either knowing, so
        // the order of its replica set decides.
        if entry.spec().idempotency_key.is_some()
            && let Some(first) = entry.replica_set().iter().find(|device| is_willing(**device))
        {
            return Some(*first);
        }

        if let Some(acceptor) = entry.acceptors().filter(|by| is_willing(*by)).min() {
            return Some(acceptor);
        }

        // Devices that are still being sent the record count too. Such a device starts to coordinate as soon as it has the
        // record, and its acknowledgement may come much later if its disk is slow.
        let replicas = entry.replicas().expected();
        replicas
            .chain(entry.is_stored().then_some(self.me()))
            .filter(|device| is_willing(*device) && self.may_coordinate(*device, entry))
            .max_by_key(|device| rendezvous(*device, task))
    }

    /// Whether a replica of the task can only be heard through another peer, so that its facts come with a delay.
    fn has_relayed_replica(&self, entry: &RecordEntry) -> bool {
        let replica_set = entry.replica_set().iter().copied();
        let mut replicas = replica_set.chain(entry.replicas().devices()).chain(entry.acceptors());
        replicas.any(|device| self.relay_to(device).is_some())
    }
}

/// A task, with everything that its next step depends on. Changes nothing.
pub(super) struct DecisionInputs<'a> {
    pub(super) env: &'a LocalContext,
    pub(super) peers: &'a PeerSessions,
    pub(super) devices: &'a DeviceRecords,
    pub(super) coordinator: &'a Coordinator,
    pub(super) holder: &'a LeaseHolder,
    /// Whether this device's disk works.
    pub(super) is_disk_healthy: bool,
    pub(super) task: TaskId,
    pub(super) entry: &'a RecordEntry,
    pub(super) state: ResolvedState<'a>,
}

impl Scheduler {
    /// Borrows the parts that are needed to decide a task's next step.
    pub(super) fn decision_inputs<'a>(&'a self, task: TaskId, entry: &'a RecordEntry) -> DecisionInputs<'a> {
        let Self { env, peers, devices, coordinator, holder, .. } = self;
        let is_disk_healthy = self.is_disk_healthy();
        let state = entry.record().resolve();
        DecisionInputs { env, peers, devices, coordinator, holder, is_disk_healthy, task, entry, state }
    }
}

impl DecisionInputs<'_> {
    /// The next step of this device for the task.
    pub(super) fn next_action(&self) -> NextAction {
        let Self { entry, state, .. } = self;
        if state.committed.is_some() {
            return NextAction::Nothing;
        }
        // The `marker` is the device that has to commit the decision.
        if state.marker() == Some((self.env.me(), self.env.inc())) && state.is_complete() {
            return self.commit();
        }

        // Until this device is synced, its peers may have facts that it has missed. That cannot be so for a task that it
        // has just accepted itself.
        if self.peers.coordinator_of(self.task, entry, state, self.is_disk_healthy) != Some(self.env.me())
            || !(self.peers.is_synced() || entry.is_accepted_here())
        {
            return NextAction::Nothing;
        }
        // `heard_of` is when peers last reported a device as online that this one does not hear. The facts of such a device
        // come through those peers, and get one heartbeat to arrive.
        let facts_due = self.peers.heard_of() + self.env.config().beat;
        if self.env.now() < facts_due && !entry.is_accepted_here() && self.peers.has_relayed_replica(entry) {
            return NextAction::Wait(facts_due);
        }

        if let Some(settled) = state.settled
            && state.is_complete()
        {
            // Take over a decision that another device, or an earlier incarnation of this one, never committed.
            return if self.peers.is_synced() {
                NextAction::Settle(settled.verdict.clone())
            } else {
                NextAction::Nothing
            };
        }
        if let Some(epoch) = entry.record().result(entry.spec()) {
            return NextAction::Settle(TaskVerdict::Result(epoch));
        }

        let end = self.attempt_end();
        if state.cancel_asked {
            return match end {
                AttemptState::Open(at) => NextAction::Wait(at),
                AttemptState::NoLease | AttemptState::Over => NextAction::Settle(TaskVerdict::Cancelled),
            };
        }
        if matches!(end, AttemptState::NoLease)
            && let Some(action) = self.coordinator.awaits.next_action(self.env, entry)
        {
            return action;
        }

        let action = self.action_for_attempt(end);
        if (action == NextAction::Lease || state.data_wait().is_some())
            && let Some(instead) = self.after_departures()
        {
            return instead;
        }
        if action == NextAction::Lease { self.lease_unless_held_back() } else { action }
    }

    /// The next step that follows from the state of the latest attempt.
    fn action_for_attempt(&self, attempt: AttemptState) -> NextAction {
        let Self { entry, state, .. } = self;
        match (attempt, state.lease) {
            // These tasks never run: an entry stores a definition, such as a schedule, and a hold keeps other tasks from
            // being purged. In the queue, they would wake this device twice a second.
            (AttemptState::NoLease, _) if ENTRY_TYPES.contains(&entry.spec().task_type.as_str()) => NextAction::Nothing,
            (AttemptState::NoLease, _) if is_hold(entry.spec()) => NextAction::Nothing,
            (AttemptState::NoLease, _) | (_, None) => self.first_lease(),
            (AttemptState::Open(at), Some(lease)) => self.or_watch(lease, self.straggler(lease, at)),
            (AttemptState::Over, Some(lease)) => match (state.failure(), state.closed) {
                (Some((closed, outcome)), _) => self.after_failure(lease, closed, outcome),
                (None, Some(closed)) => self.after_release(lease, closed),
                // The lease is lost. If another coordinator granted it, a pause applies: that coordinator may still be at
                // work, and exchange leases with this one through a third device. Without a pause, each would keep
                // replacing the other's lease.
                (None, None) => self.after_loss(lease, (lease.by != self.env.me()).then_some(entry.seen().lease())),
            },
        }
    }

    /// Leases a task that is due for a lease, unless no device may run it again or another device may go on with it.
    fn lease_unless_held_back(&self) -> NextAction {
        if let Some(failure) = self.without_permitted_device() {
            return failure;
        }
        if let Some(until) = self.earlier_holder_may_answer_until() {
            return NextAction::Wait(until);
        }

        // While this device is cut off, it leaves the task to the others, which probably go on with it. It does not wait
        // with a replica of a service, nor with a task that was accepted only here and never leased.
        if let Some(until) = self.peers.is_cut_off_until(self.env)
            && !is_replica(self.entry.spec())
            && !(self.entry.acceptors().eq([self.env.me()]) && self.state.lease.is_none())
        {
            return NextAction::Wait(until);
        }
        NextAction::Lease
    }

    /// Until when the next lease waits for the holder of an earlier lease that is still open; `None` if it need not wait.
    /// When a split has just ended, that holder may still run the task, and announce that it keeps its attempt (rule 27c).
    fn earlier_holder_may_answer_until(&self) -> Option<MonoTime> {
        let record = self.entry.record();
        let current = self.state.lease?.epoch;
        let earlier = record.leases().filter(|lease| lease.epoch < current && lease.to != self.env.me());
        let open = earlier.filter(|lease| record.close_of(lease).is_none());

        let until = open.filter_map(|lease| self.holder_may_answer_since(lease)).max()? + self.env.config().beat;
        (self.env.now() < until).then_some(until)
    }

    /// The time from which the answer of an earlier lease's holder is awaited.
    fn holder_may_answer_since(&self, earlier: &LeasedFact) -> Option<MonoTime> {
        // Normally that is when a lost device last returned. But a split ends link by link, so the current lease may have
        // arrived through a third device before any return. If the earlier holder is online, that arrival counts too.
        let is_online = self.peers.is_online_as(self.env, earlier.to, earlier.to_inc);
        self.peers.returned().max(is_online.then(|| self.entry.seen().lease()))
    }

    /// Whether no other device can store anything of the task: neither a host of replicas nor another device that it
    /// is pushed to.
    fn is_alone(&self) -> bool {
        let hosts = self.peers.members().replica_hosts();
        let mut others = hosts.chain(push_targets(self.env, self.peers, self.task, self.entry));
        others.all(|device| device == self.env.me() || self.cannot_store(device))
    }

    fn cannot_store(&self, device: DeviceId) -> bool {
        self.peers.members().has_left(device)
            || self.peers.get(device).is_none_or(|peer| peer.is_confirmed_lost() || peer.stores_nothing())
    }

    fn commit(&self) -> NextAction {
        let Some(settled) = self.state.settled else { return NextAction::Nothing };
        let replicas = self.entry.replicas();
        // A bit set of the facts that must be on disk: the decision, and the outcome that it names.
        let needed = self.entry.settlement_slots(settled);
        if replicas.here() & needed != needed {
            return NextAction::Nothing;
        }

        let copies = replicas.with_all(needed).count();
        if copies == 0
            && !self.is_alone()
            && let Some(wait) = self.wait_for_copy(&settled.verdict)
        {
            return wait;
        }

        NextAction::Commit(CommittedFact {
            round: settled.round,
            term: settled.term,
            by: settled.by,
            disks: 1 + copies as u32,
        })
    }

    /// The wait for a second disk to store the decision; `None` once the wait is over. Normally it has no time limit. It
    /// has one if the task was accepted here and cannot end differently on another device: the second disk then prevents
    /// no conflict, and would only keep the user waiting.
    fn wait_for_copy(&self, verdict: &TaskVerdict) -> Option<NextAction> {
        // An awaited task belongs to a job whose client waits for each end before it submits more, as `map` does.
        let is_awaited = traits_of(self.env, self.entry).awaited.is_some();
        let me = self.env.me();
        let winning_backup =
            self.state.copy.filter(|copy| is_awaited && copy.to == me && Some(copy.epoch) == verdict.epoch());
        if verdict.epoch().is_none() || !self.entry.is_accepted_here() || self.may_end_elsewhere(winning_backup) {
            return Some(NextAction::Nothing);
        }

        let now = self.env.now();
        let is_brief = now < self.coordinator.copies_late_until || is_awaited;
        let wait = if is_brief { LATE_COPY_WAIT } else { self.env.config().ack_timeout };
        // A deadline that was set for this end of the task stands. An earlier one is left over from a previous end.
        let planned = self.entry.coordinated().copy_due;
        let due = if planned > self.entry.seen().end() { planned } else { now + wait };
        (now < due).then_some(NextAction::AwaitCopy(due))
    }

    /// Whether another device might decide a different end: it has granted a lease of the task, or has held one. A held
    /// lease does not count if it was handed back, or if `winning_backup`, its copy on this device, has finished first.
    fn may_end_elsewhere(&self, winning_backup: Option<&LeasedFact>) -> bool {
        let me = self.env.me();
        let record = self.entry.record();
        record.leases().any(|lease| {
            let is_handed_back = matches!(record.close_of(lease), Some(LeaseEnd::Released(why)) if why.is_free());
            let is_beaten = winning_backup.is_some_and(|copy| copy.copy_of == Some(lease.epoch));
            lease.by != me || (lease.to != me && !is_handed_back && !is_beaten)
        })
    }

    /// Delays the first lease by one heartbeat where another device may be about to write it:
    ///
    /// - The coordinator of a keyed task is computed from the list of members. This device may just have learned of a new
    ///   member, or that a member which it does not hear is online. It then waits until the others know that too.
    /// - A replica that has just received the record waits to hear which other devices have it. Several may have got it
    ///   at the same moment, and only one may act.
    /// - Another coordinator that has recorded completed dependencies may be about to grant the lease.
    fn first_lease(&self) -> NextAction {
        let is_by_other = |fact: &Fact| matches!(fact, Fact::DepDone(done) if done.by != self.env.me());
        let recorded_by_other =
            if self.entry.record().facts().any(is_by_other) { self.entry.seen().change() } else { NO_DISPUTE };
        let since = self.undisputed_since().max(recorded_by_other);
        if since == NO_DISPUTE {
            return NextAction::Lease;
        }
        self.lease_from(since + self.env.config().beat)
    }

    /// Leases the task, but not before this time.
    pub(super) fn lease_from(&self, due: MonoTime) -> NextAction {
        if self.env.now() < due { NextAction::Wait(due) } else { NextAction::Lease }
    }

    /// One heartbeat after this time, no other device can be about to write the first lease. [`NO_DISPUTE`] if none ever
    /// could.
    fn undisputed_since(&self) -> MonoTime {
        if self.entry.spec().idempotency_key.is_some() {
            // This device may coordinate only in place of the first device of the replica set. A split ends link by link,
            // so that first device may already have got the task through a third one, while this one does not hear it yet.
            let is_healing = self.peers.returned().is_some_and(|at| self.env.now() < at + self.env.config().patience);
            let stands_in = self.entry.replica_set().first() != Some(&self.env.me());
            let arrived = if is_healing && stands_in { self.entry.seen().record() } else { NO_DISPUTE };
            let has_several_members = self.peers.members().present().nth(1).is_some();
            if has_several_members {
                self.peers.members_changed().max(self.peers.heard_of()).max(arrived)
            } else {
                NO_DISPUTE
            }
        } else if self.entry.acceptors().any(|by| by == self.env.me()) {
            NO_DISPUTE
        } else {
            self.entry.seen().record()
        }
    }

    /// The next step after a lease has ended without an outcome. A pause counts from `since`; `None` means no pause.
    fn after_loss(&self, lease: &LeasedFact, since: Option<MonoTime>) -> NextAction {
        if let Some(crashes) = crashed_too_often(self.env, self.peers, self.entry.spec(), self.entry.record()) {
            let limit = self.entry.spec().retry.crash_limit;
            return NextAction::lost(format!(
                "its device crashed {crashes} times while running it (crash_limit {limit})"
            ));
        }

        // A replica of a service runs for months, and loses many devices in that time. Its losses are capped, so that they
        // never fail it and the pause stays short.
        let losses = if is_replica(self.entry.spec()) { lease.losses.min(LOSSES_FREE + 2) } else { lease.losses };
        if losses >= self.env.config().releases_max {
            return NextAction::lost("its devices were lost or gave it back too often".to_string());
        }

        let pause = TimeSpan(LOSS_PAUSE.0 * u64::from(losses.saturating_sub(LOSSES_FREE)));
        since.map_or(NextAction::Lease, |since| self.lease_from(since + pause))
    }

    fn after_release(&self, lease: &LeasedFact, closed: &ClosedFact) -> NextAction {
        match &closed.close {
            LeaseEnd::Released(why) if why.is_free() => NextAction::Lease,
            LeaseEnd::Finished(outcome) if outcome.waits_for_data() => self.after_data_wait(outcome),
            _ => self.after_loss(lease, Some(self.entry.seen().end())),
        }
    }

    /// Leases the task again when a device that may have its data is back or has left for good (rule 31g). The pause
    /// keeps leases rare while the holder cannot reach a device that this one hears.
    fn after_data_wait(&self, outcome: &AttemptOutcome) -> NextAction {
        let is_away =
            |device| device != self.env.me() && !self.peers.is_up(device) && !self.peers.members().has_left(device);
        let pause = if outcome.data_on().all(is_away) { DATA_PAUSE } else { self.env.config().dead };
        self.lease_from(self.entry.seen().end() + pause)
    }

    /// A lease and its copy are one attempt, which is over when both are.
    fn attempt_end(&self) -> AttemptState {
        let state = &self.state;
        let seen = self.entry.seen();
        let Some(lease) = state.lease else { return AttemptState::NoLease };
        let end = self.lease_end(lease, state.closed, seen.lease());
        let Some(copy) = state.copy else { return end };
        match (end, self.lease_end(copy, state.copy_closed, seen.copy())) {
            (AttemptState::Open(one), AttemptState::Open(other)) => AttemptState::Open(one.min(other)),
            (AttemptState::Open(at), _) | (_, AttemptState::Open(at)) => AttemptState::Open(at),
            _ => AttemptState::Over,
        }
    }

    /// The state of one lease, which arrived here at `seen`.
    fn lease_end(&self, lease: &LeasedFact, closed: Option<&ClosedFact>, seen: MonoTime) -> AttemptState {
        if closed.is_some() {
            return AttemptState::Over;
        }

        let now = self.env.now();
        let overrun = self.overrun_at(lease, seen).max(self.list_expected_by(lease));
        let lost_at = if lease.to == self.env.me() {
            match self.holder.runs().get(self.task) {
                // A lease that waits or is being stopped here cannot be lost; an attempt that runs too long can.
                Some(run) if run.phase != LeasePhase::Running => {
                    return AttemptState::Open(now + self.env.config().overrun);
                }
                Some(run) => self.overrun_at(lease, run.started + run.suspended_for),
                // Nothing runs here. A lease to an earlier incarnation of this device is lost at once, but only after the
                // peers have sent the facts that this device has missed.
                None if lease.to_inc == self.env.inc() || !self.peers.is_synced() => overrun,
                None => now,
            }
        } else {
            self.peer_loses_lease_at(lease, seen, overrun)
        };
        if now >= lost_at { AttemptState::Over } else { AttemptState::Open(lost_at) }
    }

    /// When an attempt that began at `since` has overrun its timeout. The time in which the holder transfers data or
    /// suspends the attempt does not count (rules 31c, 27d).
    fn overrun_at(&self, lease: &LeasedFact, since: MonoTime) -> MonoTime {
        let is_suspended = if lease.to == self.env.me() {
            self.holder.suspension_cause(self.task).is_some()
        } else {
            suspension_of(self.devices, self.task, lease).is_some()
        };
        let now = self.env.now();
        let held_up = if is_suspended { now } else { self.entry.seen().held_up() };
        since.max(held_up) + self.entry.spec().timeout + self.env.config().overrun
    }

    /// When a lease to another device counts as lost. The lease arrived here at `seen`, and times out at `overrun`.
    fn peer_loses_lease_at(&self, lease: &LeasedFact, seen: MonoTime, overrun: MonoTime) -> MonoTime {
        let now = self.env.now();
        let Some(peer) = self.peers.get(lease.to) else {
            // The holder's membership has not arrived here yet.
            return overrun.min(seen + self.env.config().silent_holder_max);
        };
        // The holder has restarted or slept since it got the lease, and has sent all its facts without an end of the lease.
        if peer.is_up() && peer.is_synced() && peer.inc() > Some(lease.to_inc) {
            return now;
        }

        match peer.life() {
            // Proven: the holder's host refused a connection, so its process is gone. That says nothing about a lease to a
            // later incarnation than the one known here, which is treated like a lease to a silent holder.
            PeerLiveness::Lost { confirmed: true, proven: true } if Some(lease.to_inc) <= peer.inc() => now,
            PeerLiveness::Lost { confirmed: true, .. } => {
                // A silent holder may still be at work. The older its lease, the longer it is waited for.
                let patience = TimeSpan(now.since(seen).0 / 4).min(self.env.config().silent_holder_max);
                let patience = if is_replica(self.entry.spec()) { TimeSpan(0) } else { patience };
                // A lease that arrives only now shows that somebody has heard its holder or granter.
                let arrived = seen + self.env.config().beat;
                overrun.min((peer.heard() + patience.max(self.env.config().dead)).max(arrived))
            }
            // A holder whose disk does not work can neither begin the task nor report its end. It begins a new
            // incarnation when the disk works again.
            _ => match peer.unable_since() {
                Some(since) => overrun.min(since.max(seen) + self.env.config().patience),
                None => overrun,
            },
        }
    }
}

#[cfg(test)]
mod tests;
