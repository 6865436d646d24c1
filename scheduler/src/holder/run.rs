//! The life cycle of a lease on its holder: accepted or released, queued, started, stopped, closed (rules 26, 27).

use super::disturbed::after_disturbance;
use super::hand_back::{order_inputs, too_busy};
use super::long_commands::LONG_AFTER;
use super::suspend::goes_on;
use super::{HeldLease, LeaseHolder, LeasePhase};
use crate::bytes::Bytes;
use crate::coordinator::{FETCH_MIN, is_job_with_data, may_run_twice_on, traits_of, watch_waiting};
use crate::core::{LocalContext, PendingWork, Scheduler};
use crate::effect::{Effect, SchedulerEvent, StartAttempt, StopReason};
use crate::id::{DeviceId, Epoch, TaskId};
use crate::input::AttemptEvent;
use crate::message::PeerMessage;
use crate::placement::{UnmetRequirement, refusal};
use crate::queue::{QueueHead, SubmitterShare, TaskClass};
use crate::record::{AttemptOutcome, ClosedFact, Fact, FactKey, LeaseEnd, LeasedFact, RefusalGrounds, ReleaseReason};
use crate::reservation::Reservation;
use crate::service::{ReplicaId, is_available, is_beside, is_replica};
use crate::store::{RecordEntry, RecordStore};
use crate::suspension::{SuspensionCause, suspends_commands};
use crate::time::{MonoTime, TimeSpan};
use alloc::string::String;
use alloc::vec::Vec;

/// Attempts shorter than this are not worth a progress report.
const LIVE_AFTER: TimeSpan = TimeSpan::from_ms(500);
/// Task types remembered as recently completed.
const AFFINITY_MAX: usize = 8;

/// The lease of an attempt that has ended.
struct EndedLease {
    run: HeldLease,
    /// Why the attempt was stopped, if it was.
    stopped: Option<StopReason>,
}

/// The recorded reason for an attempt that was stopped or never started.
pub(super) const fn released(why: StopReason) -> ReleaseReason {
    match why {
        StopReason::Cancelled | StopReason::Superseded => ReleaseReason::Superseded,
        StopReason::Isolated | StopReason::Woke => ReleaseReason::Isolated,
        StopReason::Drained => ReleaseReason::Drained,
    }
}

/// The results of its dependencies that a task uses, if all of them are here.
fn inputs(entry: &RecordEntry) -> Option<Vec<(TaskId, Bytes)>> {
    let used = entry.spec().uses.iter().filter_map(|index| entry.spec().after.get(*index as usize));
    used.map(|dep| Some((*dep, result_of(entry, *dep)?.clone()))).collect()
}

/// The result of a dependency, if the task's record has it.
fn result_of(entry: &RecordEntry, dep: TaskId) -> Option<&Bytes> {
    entry.record().facts().find_map(|fact| match fact {
        Fact::DepDone(done) if done.dep == dep => Some(&done.values),
        _ => None,
    })
}

/// The order to start an attempt, if all that it needs is here.
pub(super) fn start_of(task: TaskId, entry: &RecordEntry, lease: &LeasedFact) -> Option<StartAttempt> {
    Some(StartAttempt {
        task,
        inputs: inputs(entry)?,
        epoch: lease.epoch,
        attempt: lease.attempt,
        spec: entry.spec().clone(),
        payload: entry.record().resolve().submitted?.payload.clone(),
        timeout: entry.spec().timeout,
    })
}

impl LeaseHolder {
    /// Drops the lease of a purged task. A running attempt is stopped.
    pub(crate) fn drop_run(&mut self, agenda: &mut PendingWork, task: TaskId) {
        match self.runs.get(task).map(|run| run.phase) {
            Some(LeasePhase::Waiting) => {
                self.queue.remove(task);
                self.runs.remove(task);
            }
            Some(LeasePhase::Running) => self.stop(task, StopReason::Superseded, agenda),
            Some(LeasePhase::Stopping(_)) | None => {}
        }
    }

    /// Removes an attempt that has ended.
    fn end(&mut self, task: TaskId, outcome: &AttemptOutcome) -> Option<EndedLease> {
        let suspension = self.suspended.remove(&task);
        self.long_commands.note_end(task);
        let run = self.runs.remove(task)?;
        self.delivering.remove(&task);
        self.waiting_parents.remove(&task);
        if !self.beside.remove(&task) {
            self.active -= 1;
            // Only sleeping replicas run beside an exclusive attempt (rule 33h). If such a replica has ended, the
            // exclusive attempt goes on. Otherwise it is the exclusive attempt itself that has ended.
            self.exclusive &= self.reserved.has_replica(task) && self.active > 0;
        }

        let stopped = match run.phase {
            LeasePhase::Stopping(why) => Some(why),
            // The driver stops an attempt that it cannot suspend, and reports it as preempted. The cause of the
            // suspension is then the reason for the stop.
            _ if outcome.is_preempted() => suspension.map(|suspension| {
                if suspension.has(SuspensionCause::Isolation) { StopReason::Isolated } else { StopReason::Drained }
            }),
            _ => None,
        };
        Some(EndedLease { run, stopped })
    }

    /// Notes that a task of this type was completed. Returns the types completed recently, if they or their order change.
    fn note_completed_type(&mut self, task_type: &String) -> Option<impl Iterator<Item = &String>> {
        if self.affinity.back() == Some(task_type) {
            return None;
        }
        self.affinity.retain(|old| old != task_type);
        self.affinity.push_back(task_type.clone());
        if self.affinity.len() > AFFINITY_MAX {
            self.affinity.pop_front();
        }
        Some(self.affinity.iter())
    }

    /// The leases of a coordinator that have waited so long that it would soon consider them lost.
    fn overdue(&self, env: &LocalContext, granter: DeviceId) -> Vec<TaskId> {
        let limit = TimeSpan(env.config().overrun.0 / 2);
        let waiting = self.runs.iter().filter(|(_, run)| run.by == granter && run.phase == LeasePhase::Waiting);
        waiting.filter(|(_, run)| env.now().since(run.started) > limit).map(|(task, _)| task).collect()
    }

    /// Sends the progress of longer attempts to a peer that has their record or granted them; called with each beat.
    pub(crate) fn send_live(
        &mut self,
        env: &LocalContext,
        store: &RecordStore,
        agenda: &mut PendingWork,
        to: DeviceId,
    ) {
        let now = env.now();
        for (task, run) in self.runs.iter_mut() {
            let has_record = store.get(task).is_some_and(|entry| entry.replicas().stored_by(to) != 0);
            let is_long = run.phase == LeasePhase::Running && now.since(run.started) >= LIVE_AFTER;
            if is_long && (has_record || run.by == to) && !run.live_told.contains(&to) {
                run.live_told.push(to);
                agenda.send(to, PeerMessage::Live(run.live(task)));
            }
        }
    }
}

impl Scheduler {
    /// Carries out this device's next step as the holder of a task.
    pub(crate) fn hold(&mut self, task: TaskId) {
        let Some(entry) = self.store.get(task) else { return };
        let state = entry.record().resolve();
        let lease = state.lease_to(self.env.me()).copied();
        let pointless = state.settled.is_some() || state.cancel_asked;
        let durable = lease.is_some_and(|lease| entry.is_on_disk(&FactKey::Leased(lease.epoch)));

        if let Some(run) = self.holder.runs.get(task) {
            let current = lease.is_some_and(|lease| lease.epoch == run.epoch);
            if current && !pointless {
                return;
            }
            // This device has taken the task over, and has leased it to itself again. The attempt continues under the
            // new lease as soon as that is on disk (rule 27).
            if let Some(lease) = lease
                && !pointless
                && goes_on(entry.record(), run.epoch, &lease)
            {
                if durable {
                    self.holder.continue_as(&self.env, &mut self.agenda, task, lease.epoch);
                }
                return;
            }
            let why = if state.cancel_asked { StopReason::Cancelled } else { StopReason::Superseded };
            match run.phase {
                LeasePhase::Waiting => self.release(task, ReleaseReason::Superseded),
                LeasePhase::Running => self.holder.stop(task, why, &mut self.agenda),
                LeasePhase::Stopping(_) => {}
            }
            return;
        }

        let Some(lease) = lease else { return };
        if lease.to_inc != self.env.inc() {
            // A lease of an earlier incarnation has no attempt any more. It is closed only after the peers have been
            // asked, because they may have facts that the earlier incarnation wrote, such as the attempt's outcome.
            if self.peers.is_synced() && lease.to_inc < self.env.inc() {
                let died = lease.to_inc.boots < self.env.inc().boots;
                let why = if died { ReleaseReason::Died } else { ReleaseReason::Stale };
                self.close(task, &lease, LeaseEnd::Released(why));
            }
            return;
        }

        if pointless {
            self.close(task, &lease, LeaseEnd::Released(ReleaseReason::Superseded));
        } else if let Some(why) = self.reason_to_decline(task, entry, &lease) {
            self.close(task, &lease, LeaseEnd::Released(why));
        } else if inputs(entry).is_none() {
            // The results of the task's dependencies have not arrived yet. When they do, the task is evaluated again.
        } else if durable || lease.by != self.env.me() || !self.store.entries()[&task].spec().side_effects {
            // A lease of this device to itself may start before it is on disk only if running the task twice does no
            // harm.
            self.take(task, &lease);
        }
    }

    /// Why this device does not take a new lease, if it does not.
    fn reason_to_decline(&self, task: TaskId, entry: &RecordEntry, lease: &LeasedFact) -> Option<ReleaseReason> {
        if !self.peers.is_online_as(&self.env, lease.by, lease.by_inc) || !self.peers.may_coordinate(lease.by, entry) {
            return Some(ReleaseReason::Stale);
        }

        // A copy may run beside its original if the task asks for copies, if the original has ended and only its
        // results are late (`redoes`), or if running it twice at once is harmless here (rules 28c, 28e).
        let is_forbidden_copy = lease.copy_of.is_some()
            && !entry.spec().may_be_copied()
            && !self.coordinator.redoes(task, entry)
            && !may_run_twice_on(&self.env, entry, &self.devices.own().capacity);
        if is_forbidden_copy {
            return Some(ReleaseReason::Superseded);
        }

        let grounds = self.refusal_grounds(task, lease)?;
        Some(ReleaseReason::Refused { record_sequence: self.devices.own().sequence, grounds })
    }

    /// Why this device refuses a task now, if it does: its owner's policy is checked here, whatever the coordinator
    /// believed.
    pub(super) fn refusal_grounds(&self, task: TaskId, lease: &LeasedFact) -> Option<RefusalGrounds> {
        let entry = &self.store.entries()[&task];
        let spec = entry.spec();
        let capacity = &self.devices.own().capacity;

        let mut held = self.holder.runs.iter().filter_map(|(task, _)| ReplicaId::of(self.store.get(task)?.spec()));
        // A rival is a replica of the same service with which this one must not share a device (rule 33b).
        let has_rival = ReplicaId::of(spec).is_some_and(|replica| held.any(|other| replica.excludes(spec, other)));
        let is_copy = lease.copy_of.is_some() && !self.coordinator.redoes(task, entry);
        let is_taken = has_rival || self.is_volume_held(task);
        // The last condition keeps copies off a device that may be on battery (rule 28c).
        if is_taken || self.holder.is_held_by_replicas(spec, capacity) || is_copy && !capacity.mains {
            return Some(RefusalGrounds::Busy);
        }

        match refusal(spec, capacity) {
            Some(UnmetRequirement::TaskType { .. }) => Some(RefusalGrounds::TaskType),
            Some(UnmetRequirement::Permissions { .. }) => Some(RefusalGrounds::Permissions),
            Some(_) => Some(RefusalGrounds::Sandbox),
            // An overloaded device counts as blocked. It still takes a command that shares a replica's slot (rule 33j),
            // and, while it has a slot to lend, a task that may borrow one (rule 27f).
            None if is_beside(spec) && is_available(capacity) && self.peers.members().may_run(self.env.me()) => {
                (!self.is_disk_healthy()).then_some(RefusalGrounds::Busy)
            }
            None if self.offers_loans() => None,
            None => (!self.is_disk_healthy() || self.is_blocked()).then_some(RefusalGrounds::Busy),
        }
    }

    /// Accepts a lease, and queues it for a slot.
    fn take(&mut self, task: TaskId, lease: &LeasedFact) {
        let entry = &self.store.entries()[&task];
        let class = TaskClass::of(entry.spec(), SubmitterShare::of(entry.spec(), entry.acceptors().min()), &[]);
        let class = class.in_job(traits_of(&self.env, entry).job);
        self.holder.queue.insert(task, entry.spec(), class, entry.seen().record(), self.env.now());
        let run = HeldLease {
            epoch: lease.epoch,
            started_as: lease.epoch,
            inc: lease.to_inc,
            by: lease.by,
            is_copy: lease.copy_of.is_some(),
            phase: LeasePhase::Waiting,
            gpu: None,
            live_told: Vec::new(),
            started_wall_ms: None,
            started: self.env.now(),
            command_started: None,
            suspended_for: TimeSpan::ZERO,
            is_disturbed: false,
            repaid_at: MonoTime(0),
            is_racing: false,
            percent: None,
            text: String::new(),
        };

        let others = self.holder.runs.len() as u32;
        let slots = self.devices.own().capacity.max_concurrent_tasks;
        let is_exclusive = self.holder.exclusive || entry.spec().requirements.exclusive;
        // A task may have to wait for a GPU, or behind one that does.
        let may_wait_for_others = is_exclusive || !self.devices.own().capacity.gpus.is_empty();
        let may_wait = others >= slots || (may_wait_for_others && others > 0);
        let is_own_and_may_wait = run.by == self.env.me() && may_wait;
        let granter = run.by;
        let priority = entry.spec().priority;

        self.holder.runs.insert(task, run);
        if is_beside(entry.spec()) {
            return self.start_beside(task, lease);
        }
        if self.holder.is_overloaded() && self.offers_loans() {
            // No lease waits on an overloaded device: it starts in a borrowed slot at once, or it goes back.
            self.start_on_loan(task);
            if self.holder.queue.contains(task) {
                self.release(task, too_busy(&self.devices));
            }
            return;
        }
        self.fill_kept_slot(granter, priority);
        if is_own_and_may_wait {
            // As the lease's coordinator, this device will look for an idle device to move it to (rule 28a).
            watch_waiting(&self.env, &mut self.agenda);
        }
    }

    /// Starts waiting leases while slots are free.
    pub(crate) fn start_next(&mut self) {
        let slots = self.devices.own().capacity.max_concurrent_tasks;
        self.holder.lacks_room = false;
        // Fetching ahead ends when the device holds no lease any more (rule 28f).
        self.holder.fetches_ahead &= self.holder.runs.len() > 0;

        while self.holder.busy_slots(slots) < slots
            && !self.holder.exclusive
            && self.is_disk_healthy()
            && !self.is_blocked()
        {
            let order = order_inputs(&self.env, &self.devices, &self.coordinator);
            let Some(QueueHead { task, priority, .. }) = self.holder.queue.next(&order) else { return };
            if self.are_slots_kept_from(priority) {
                return;
            }
            let entry = &self.store.entries()[&task];
            let Some(lease) = entry.record().resolve().lease_to(self.env.me()).copied() else { return };

            if !self.peers.is_online_as(&self.env, lease.by, lease.by_inc) {
                self.release(task, ReleaseReason::Stale);
                continue;
            }
            // While it waited, the owner may have changed the policy, or a replica may have started.
            if let Some(grounds) = self.refusal_grounds(task, &lease) {
                let record_sequence = self.devices.own().sequence;
                self.release(task, ReleaseReason::Refused { record_sequence, grounds });
                continue;
            }

            if entry.spec().requirements.exclusive && self.holder.active_tasks() > 0 {
                return;
            }
            // A sleeping replica lends its GPU to tasks, but not to replicas, which would never give it back (rule 33h).
            let keeps_gpu = |other| is_replica(entry.spec()) || !self.holder.reserved.is_asleep(other);
            let Ok(gpu) = self.holder.free_gpu(entry.spec(), &self.devices.own().capacity, keeps_gpu) else { return };
            let wanted = self.coordinator.reservation(&self.env, entry);
            if !self.holder.has_room_for(wanted, &self.devices.own().capacity) {
                self.holder.lacks_room = true;
                // The lease has to wait, so a check is scheduled whether it can move to another device (rule 28a).
                watch_waiting(&self.env, &mut self.agenda);
                return;
            }
            if self.awaits_cpu(task) {
                watch_waiting(&self.env, &mut self.agenda);
                return;
            }

            let Some(start) = start_of(task, entry, &lease) else { return };
            self.begin_attempt(start, wanted, gpu);
        }
    }

    /// Starts a waiting lease for which there is room.
    pub(super) fn begin_attempt(&mut self, start: StartAttempt, wanted: Reservation, gpu: Option<usize>) {
        let task = start.task;
        self.holder.queue.serve(task, self.coordinator.runs());
        self.holder.exclusive = start.spec.requirements.exclusive;
        self.holder.alone = (self.holder.active_tasks() == 0).then_some(task);
        self.holder.reserved.add(task, &start.spec, wanted);
        self.holder.active += 1;
        self.watch_cpu_of(task);

        if let Some(run) = self.holder.runs.get_mut(task) {
            run.phase = LeasePhase::Running;
            run.gpu = gpu;
            run.started = self.env.now();
            if run.is_copy {
                // If its original is suspended, the two begin to race (rule 27e).
                self.holder.long_commands.review_now();
            }
        }
        self.agenda.emit(Effect::Start(start));
    }

    /// Releases a lease that has not started.
    pub(super) fn release(&mut self, task: TaskId, why: ReleaseReason) {
        self.holder.queue.remove(task);
        if let Some(run) = self.holder.runs.remove(task) {
            let closed =
                ClosedFact { epoch: run.epoch, by: self.env.me(), by_inc: run.inc, close: LeaseEnd::Released(why) };
            self.write(task, Fact::Closed(closed));
        }
    }

    /// Records how a lease of this device ended.
    pub(crate) fn close(&mut self, task: TaskId, lease: &LeasedFact, close: LeaseEnd) {
        self.write(
            task,
            Fact::Closed(ClosedFact { epoch: lease.epoch, by: self.env.me(), by_inc: lease.to_inc, close }),
        );
    }

    /// Handles an event of an attempt on this device.
    pub(crate) fn handle_attempt(&mut self, task: TaskId, epoch: Epoch, event: AttemptEvent) {
        let Some(run) = self.holder.runs.get(task).filter(|run| [run.epoch, run.started_as].contains(&epoch)) else {
            self.agenda.count_dropped();
            return;
        };

        match event {
            AttemptEvent::Started => self.handle_started(task),
            AttemptEvent::Progress { percent, text } => self.handle_progress(task, percent, text),
            AttemptEvent::Ended(_) if run.phase == LeasePhase::Waiting => self.agenda.count_dropped(),
            AttemptEvent::Ended(outcome) => self.end(task, outcome),
        }
    }

    /// Handles the start of an attempt's command, after its data has arrived.
    fn handle_started(&mut self, task: TaskId) {
        let Some(run) = self.holder.runs.get_mut(task) else { return };
        run.started_wall_ms = Some(self.env.wall_ms());
        run.command_started = Some(self.env.now());
        // The last progress report may have been about the transfer of the data. That is over, so the peers get a new
        // one.
        run.text.clear();
        run.live_told.clear();

        if let Some(entry) = self.store.get(task) {
            if run.by != self.env.me() && is_job_with_data(&self.env, entry) {
                // If the slot stood idle while the data arrived, the data of further leases is fetched ahead (rule
                // 28f).
                self.holder.fetches_ahead |= self.env.now().since(run.started) >= FETCH_MIN;
                run.tell_granter(task, &self.peers, &mut self.agenda);
            }
            if entry.spec().task_type == "command" && suspends_commands(&self.devices.own().capacity) {
                self.holder.long_commands.review_by(self.env.now() + LONG_AFTER);
            }
            if entry.spec().speculative {
                // From now on the attempt may become a straggler.
                self.agenda.recheck(task);
            }
        }

        self.agenda.notify(SchedulerEvent::Started { task, epoch: run.epoch });
    }

    /// Handles a progress report. The command of a job frees its slot when it begins to deliver results (rule 28f).
    fn handle_progress(&mut self, task: TaskId, percent: Option<u8>, text: String) {
        let Some(run) = self.holder.runs.get_mut(task) else { return };
        run.percent = percent;
        run.text.clone_from(&text);
        run.live_told.clear();

        if let Some(entry) = self.store.get_mut(task) {
            let now = self.env.now();
            let live = run.live(task);
            let ran = run.command_started.map(|started| now.since(started));
            let frees_slot = live.is_delivery() && traits_of(&self.env, entry).is_job_command;
            // Adding the task to `delivering` frees the slot. The rest is done once, for the first such report.
            if frees_slot && self.holder.delivering.insert(task) {
                run.tell_granter(task, &self.peers, &mut self.agenda);
                self.holder.reserved.remove(task, now);
                self.holder.long_commands.note_end(task);
                self.holder.cpu.note_end(task, ran, now);
                self.coordinator.note_delivery(&self.env, entry, self.env.me(), task);
            }
            entry.note_transfer(&live.into(), now);
        }

        self.agenda.notify(SchedulerEvent::Progress { task, epoch: run.epoch, percent, text });
    }

    /// Records the end of an attempt.
    fn end(&mut self, task: TaskId, outcome: AttemptOutcome) {
        let Some(EndedLease { run, stopped }) = self.holder.end(task, &outcome) else { return };
        self.holder.reserved.remove(task, self.env.now());
        self.holder.cpu.note_end(task, outcome.is_ok().then_some(outcome.run), self.env.now());

        let lacked_memory =
            outcome.is_out_of_memory() && self.store.get(task).is_some_and(|entry| !is_replica(entry.spec()));
        let outcome = if lacked_memory { self.with_memory_need(task, outcome) } else { outcome };
        let outcome = if run.is_disturbed { after_disturbance(outcome) } else { outcome };
        let me = self.env.me();
        let ok = outcome.is_ok();

        if self.holder.active == 0 {
            self.all_ended();
        }
        if let Some(entry) = self.store.get(task) {
            let task_type = &entry.spec().task_type;
            // An attempt that was stopped, or failed because of the device, says nothing about speed. Otherwise a
            // device that fails everything at once would look fast.
            if stopped.is_none() && outcome.is_measurement() && !is_replica(entry.spec()) {
                self.coordinator.learn_run(entry, me, outcome.run, ok);
                self.holder.credits.completed(self.env.now());
            }
            if ok && let Some(recent) = self.holder.note_completed_type(task_type) {
                self.devices.set_affinity(recent.cloned().collect());
            }
        }
        // The slot that has become free may be kept for a more urgent task than those that wait here (rule 28d).
        self.keep_slot();

        // A success counts even if the attempt was told to stop meanwhile (rule 27).
        let has_data = self.store.get(task).is_some_and(|entry| is_job_with_data(&self.env, entry));
        let close = match stopped {
            // The attempt was stopped while its data was still arriving. Its lease is refused like one that only
            // waited, which tells the coordinator that the command has not run.
            Some(StopReason::Drained) if !ok && has_data && run.started_wall_ms.is_none() => {
                LeaseEnd::Released(too_busy(&self.devices))
            }
            Some(why) if !ok => LeaseEnd::Released(released(why)),
            _ => LeaseEnd::Finished(outcome),
        };

        self.coordinator.device_changed(me);
        self.write(task, Fact::Closed(ClosedFact { epoch: run.epoch, by: me, by_inc: run.inc, close }));
        if lacked_memory {
            self.reserve_again();
        }
        self.decide(task);
    }

    /// Stops the attempts that `which` selects, and releases their leases if they have not started.
    pub(super) fn stop_where(&mut self, why: StopReason, which: impl Fn(&HeldLease) -> bool) {
        let tasks: Vec<_> = self.holder.runs.iter().filter(|(_, run)| which(run)).map(|(task, _)| task).collect();
        for task in tasks {
            match self.holder.runs.get(task).map(|run| run.phase) {
                Some(LeasePhase::Waiting) => self.release(task, released(why)),
                Some(LeasePhase::Running) => self.holder.stop(task, why, &mut self.agenda),
                _ => {}
            }
        }
    }

    /// Releases leases that have waited so long that their coordinator would soon consider them lost.
    pub(crate) fn release_overdue(&mut self, granter: DeviceId) {
        let refused = too_busy(&self.devices);
        for task in self.holder.overdue(&self.env, granter) {
            self.release(task, refused);
        }
    }
}
