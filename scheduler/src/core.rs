//! The scheduler's state machine: dispatches each input to the module that handles it and collects the effects.
//!
//! A handler is a method of the part that it changes, and takes the other parts that it needs as parameters. It is a
//! method of [`Scheduler`] only if it needs most parts. Where several methods need the same parts, a type borrows them:
//! `DecisionInputs` and `DeviceChooser` decide for the coordinator, `LeaseWindow` for the holder, `RecordReplicator`
//! and `TaskPurger` keep the records.

mod agenda;
mod environment;

pub(crate) use agenda::PendingWork;
pub(crate) use environment::LocalContext;

use crate::coordinator::{self, Coordinator};
use crate::device::DeviceRecords;
use crate::disk::WriteTracker;
use crate::effect::{DiskEntry, PollOutput, SchedulerEvent};
use crate::handler::PendingCommands;
use crate::holder::LeaseHolder;
use crate::id::{DeviceId, TaskId};
use crate::input::SchedulerInput;
use crate::message::PeerMessage;
use crate::replication::ReplicationState;
use crate::session::{OwnAbsence, PeerSessions};
use crate::store::{EndChange, RecordStore};
use crate::task::{DataReader, TaskSpec};
use crate::time::ClockTimes;
use crate::timers::TimerKind;

/// Counters of dropped input, for the operator.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct DropCounters {
    /// Invalid inputs: for a closed session, for an unknown attempt, or malformed.
    pub dropped: u64,
    /// Facts that do not match the task id they came under, or have absurd values.
    pub refused_facts: u64,
    /// Fact keys that arrived with two different values.
    pub conflicts: u64,
    /// Records that the disk could not read back.
    pub lost_records: u64,
}

/// The scheduler core of one device.
#[derive(Clone, Debug)]
pub struct Scheduler {
    pub(crate) env: LocalContext,
    pub(crate) agenda: PendingWork,
    pub(crate) store: RecordStore,
    pub(crate) replication: ReplicationState,
    pub(crate) peers: PeerSessions,
    pub(crate) devices: DeviceRecords,
    pub(crate) disk: WriteTracker,
    pub(crate) coordinator: Coordinator,
    pub(crate) holder: LeaseHolder,
    pub(crate) commands: PendingCommands,
}

impl Scheduler {
    /// An empty core; `restore` fills it.
    pub(crate) fn empty(env: LocalContext, seed: [u8; 32], series: Option<u32>) -> Self {
        let me = env.me();
        let inc = env.inc();
        Self {
            env,
            agenda: PendingWork::default(),
            store: RecordStore::new(me),
            replication: ReplicationState::default(),
            peers: PeerSessions::new(me),
            devices: DeviceRecords::new(me, inc, u32::from_le_bytes([seed[0], seed[1], seed[2], seed[3]])),
            disk: WriteTracker::default(),
            coordinator: Coordinator::default(),
            holder: LeaseHolder::default(),
            commands: PendingCommands::new(seed, series),
        }
    }

    /// Lets placement see the blobs in payloads and results (rule 22d). To be called before the first input.
    pub const fn read_data_with(&mut self, reader: DataReader) {
        self.env.set_data_reader(reader);
    }

    /// Lets the core recognise the tasks that it may copy unasked (rule 28e): commands among many, whose output nobody
    /// follows. To be called before the first input.
    pub const fn recognise_bulk_commands_with(&mut self, test: fn(&TaskSpec) -> bool) {
        self.env.set_bulk_command_test(test);
    }

    /// Handles one input. Infallible: invalid messages from peers are counted and dropped, bad commands are answered.
    /// `poll` must have been drained to `Idle` since the previous input.
    pub fn handle(&mut self, now: ClockTimes, input: SchedulerInput) {
        self.advance(now);
        match input {
            // A tick only brings the time, which `advance` has handled.
            SchedulerInput::Tick => {}
            SchedulerInput::PeerUp(device) => self.peer_up(device),
            SchedulerInput::PeerDown(device) => self.peer_down(device),
            SchedulerInput::PeerRefused(device) => self.peer_refused(device),
            SchedulerInput::Message { from, message } => self.handle_message(from, message),
            SchedulerInput::Belongs(devices) => self.handle_belongs(devices),
            SchedulerInput::Device(record) => self.handle_device(None, *record),
            SchedulerInput::Command { id, command } => self.handle_command(id, command),
            SchedulerInput::Attempt { task, epoch, event } => self.handle_attempt(task, epoch, event),
            SchedulerInput::Capacity(capacity) => self.handle_capacity(*capacity),
            SchedulerInput::OwnUsage { cpu_ppm } => self.handle_own_usage(cpu_ppm),
            // Sends `Look` to the peers, which answer with the readings of their sensors (`show_readings`, rule 19c).
            SchedulerInput::RefreshReadings => self.look(),
            SchedulerInput::Reclaim => self.reclaim(),
            SchedulerInput::Persisted { upto } => self.handle_persisted(upto),
            SchedulerInput::Loaded { task, facts } => self.handle_loaded(task, facts),
            SchedulerInput::Storage { healthy } => self.handle_storage(healthy),
        }
        self.finish();
    }

    /// Moves the clock on, and handles the timers that are due.
    pub(crate) fn advance(&mut self, now: ClockTimes) {
        // A call that comes much later than the core has asked for means that the device has slept (rule 1). But a
        // deadline may be in the past already when it is set, as that for a peer's silence is after a late echo of a
        // heartbeat. So the delay counts from the previous input at the earliest.
        let planned = self.agenda.planned().map(|planned| planned.max(self.env.now()));
        let slack = self.peers.slack();
        let slept_since = planned.filter(|&planned| now.mono > planned + self.env.config().isolated + slack);
        let overslept = slept_since.is_some();
        let awake_until = slept_since.unwrap_or(now.mono);
        self.env.advance(now, awake_until);

        if let Some(planned) = slept_since {
            self.discount_sleep(now.mono.since(planned));
        }
        if overslept && self.peers.knows_any() {
            self.peers.note_absence(OwnAbsence::Stopped);
            self.wake();
        }

        while let Some(timer) = self.agenda.next_due(self.env.now()) {
            self.timer_due(timer);
        }
    }

    /// The next thing to do. Effects may be carried out in any order, except that `Persist` effects keep theirs, and so
    /// do the `Send` effects to one device.
    pub fn poll(&mut self) -> PollOutput {
        self.agenda.poll()
    }

    /// Derives everything that follows from an input.
    pub(crate) fn finish(&mut self) {
        self.handle_postponed_tombstones();
        self.find_neighbours();
        // First the tasks that the input has touched, so that an attempt whose lease is superseded is stopped and not
        // resumed. Suspended attempts then get free slots before any waiting lease does (rule 27f).
        self.settle_dirty();
        self.resume_isolated();
        self.return_lent_slots();
        self.review_long_commands();
        self.publish_waiting_parents();

        self.place();
        self.start_next();
        self.lend_slots();
        self.review_cpu();
        self.publish_reservations();
        // The steps above may have written facts, such as leases and releases, whose tasks are now marked in turn.
        self.settle_dirty();
        self.settle_quiet();
        self.purger().purge_surplus();
        self.flush_grants();

        // The remaining steps write and send what has piled up. Facts go out before asks and answers, which must follow
        // all facts that are known here.
        if let Some(effect) = self.disk.flush(self.env.now()) {
            self.agenda.emit(effect);
        }
        self.replication.flush_purges(&self.disk, &self.peers, &self.store, &mut self.agenda);
        self.replicator().pass_on_if_awaited();
        self.replicator().flush_catch_ups();
        self.replicator().flush_outboxes();
        self.replication.flush_acks(&self.disk, &self.peers, &mut self.agenda);
        self.peers.flush_asks(&self.replication, &mut self.agenda);
        self.flush_answers();
        self.commands.flush_submits(&self.env, &self.peers, &self.store, &mut self.agenda);
        self.coordinator.awaits_mut().flush(&self.env, &self.peers, &mut self.agenda);
        self.replicator().flush_loads();
        self.flush_gossip();
        for device in self.agenda.take_talked_to() {
            self.peers.expect_beats(&self.env, &mut self.agenda, device);
        }
    }

    /// Re-evaluates every task that is marked on the agenda ("dirty"), until none is left. "Settle" here means to take
    /// the task's next steps, not only to decide its end.
    pub(crate) fn settle_dirty(&mut self) {
        while let Some(task) = self.agenda.next_task() {
            self.commands.touch(task);
            let Some(entry) = self.store.get_mut(task) else { continue };
            for key in entry.normalise() {
                self.disk.stage(DiskEntry::Forget(task, key));
            }
            self.replicator().refresh_replica_set(task);

            // The next three steps may set aside an end or a lease of another device, so that the attempt here goes on.
            // `hold` would stop the attempt for that end or lease, and so comes after them.
            self.reopen_if_mistaken(task);
            self.reopen_if_overtaken(task);
            self.keep_attempt(task);
            self.hold(task);

            // The record is pushed to its replicas before `coordinate`, because a device that is being sent the record
            // counts when the task's coordinator is determined (rule 22).
            self.replicator().push(task);
            self.coordinate(task);
            self.report_end(task);
            self.replicator().watch_quiet(task);
        }
    }

    fn report_end(&mut self, task: TaskId) {
        match self.store.update_end(task, self.env.ran_s()) {
            Some(EndChange::Ended) => {
                let alert =
                    self.store.get(task).and_then(|entry| coordinator::alert(self.env.me(), task, entry.record()));
                self.agenda.clear(TimerKind::Task(task));
                self.agenda.notify(SchedulerEvent::Settled { task });
                if let Some(alert) = alert {
                    self.agenda.notify(alert);
                }
                self.coordinator.awaits_mut().ended(&self.env, &self.store, &mut self.agenda, task);
            }
            Some(EndChange::Reopened) => self.coordinator.awaits_mut().reopened(task),
            None => {}
        }
    }

    fn timer_due(&mut self, timer: TimerKind) {
        let Self { env, agenda, store, replication, peers, coordinator, commands, .. } = self;
        match timer {
            TimerKind::Beat(device) => self.beat_due(device),
            TimerKind::Silence(device) => self.silence_due(device),
            TimerKind::Reserve(_) => self.dirty_open(),
            TimerKind::Digest(device) => self.replicator().digest_due(device),
            TimerKind::Compare(device) => self.replicator().end_compare(device),
            TimerKind::Gather(device) => self.replicator().gather_due(device),
            TimerKind::Sync => self.sync_due(),
            TimerKind::Task(task) => agenda.recheck(task),
            TimerKind::Ack => commands.touch_late(env.now()),
            // These timers only make the driver call the core. Their work is done by steps of `finish`, which look at
            // the clock after every input.
            TimerKind::Gossip | TimerKind::Quiet | TimerKind::Recall | TimerKind::Review | TimerKind::Probe(_) => {}
            TimerKind::Readings => self.readings_due(),
            TimerKind::Copies => coordinator.recheck_copies(),
            TimerKind::Query => self.query_due(),
            TimerKind::Place => coordinator.recheck_all(),
            TimerKind::Rebalance => self.rebalance(),
            TimerKind::Purge => self.purge_due(),
            TimerKind::Await => coordinator.awaits_mut().ask_again(env, peers, store, replication, agenda),
        }
    }

    fn handle_message(&mut self, from: DeviceId, message: PeerMessage) {
        // Only these two messages are accepted from a device that is not in session yet.
        match message {
            PeerMessage::Hello(hello) if from != self.env.me() => return self.handle_hello(from, hello),
            PeerMessage::Members(members) => {
                for member in members {
                    self.learn_member(from, member);
                }
                return;
            }
            _ => {}
        }

        if !self.peers.is_in_session(from) {
            self.agenda.count_dropped();
            return;
        }
        if message.needs_beats() {
            self.peers.expect_beats(&self.env, &mut self.agenda, from);
        }

        // A handler that needs only a few parts gets no others.
        let Self { env, agenda, store, replication, peers, disk, coordinator, holder, commands, .. } = self;
        match message {
            // Handled above, except for a hello under this device's own id, which is ignored.
            PeerMessage::Hello(_) | PeerMessage::Members(_) => {}
            PeerMessage::Beat(beat) => self.handle_beat(from, beat),
            PeerMessage::Facts(facts) => self.handle_facts(from, facts),
            PeerMessage::Stored(stored) => self.replicator().handle_stored(from, stored),
            PeerMessage::Ask(ask) => peers.handle_ask(env, disk, replication, from, ask),
            PeerMessage::Answer(answer) => self.handle_answer(from, answer),
            PeerMessage::Want(want) => {
                holder.handle_want(env, from, want);
                if want.count > 0 {
                    self.show_readings(from);
                }
            }
            PeerMessage::Look => self.show_readings(from),
            PeerMessage::Grant(grant) => coordinator.handle_grant(env, agenda, from, grant),
            PeerMessage::Move(offer) => self.handle_move(from, offer),
            PeerMessage::Announce(announce) => {
                let horizon = disk.horizon();
                self.replicator().handle_announce(from, announce, horizon);
            }
            PeerMessage::Digest(digest) => self.replicator().handle_digest(from, digest),
            PeerMessage::Summary(summary) => self.replicator().handle_summary(from, summary),
            PeerMessage::Lack(lack) => self.replicator().handle_lack(from, lack),
            PeerMessage::Strays(strays) => self.replicator().handle_strays(from, strays),
            PeerMessage::Strayed(strayed) => self.replicator().handle_strayed(from, strayed),
            PeerMessage::PurgedNumbers(rows) => self.handle_purged_numbers(Some(from), rows),
            PeerMessage::Tombstones(tombstones) => self.handle_tombstones(from, tombstones),
            PeerMessage::Resend(_) => self.replicator().resend(from),
            PeerMessage::Query(query) => self.handle_query(from, query),
            PeerMessage::Reply(reply) => self.handle_query_reply(from, reply),
            PeerMessage::BatchReply(reply) => commands.handle_batch_reply(peers, agenda, from, reply),
            PeerMessage::Live(live) => {
                commands.add_live(from, &live);
                coordinator::handle_live(env, peers, store, coordinator, agenda, from, live);
            }
            PeerMessage::Await(query) => coordinator.awaits_mut().handle_await(env, store, replication, from, query),
            PeerMessage::Awaited(reply) => coordinator.awaits_mut().handle_awaited(peers, store, agenda, from, reply),
            PeerMessage::Gone(gone) => self.handle_gone(gone),
            PeerMessage::Record(record) => {
                // Records of devices that are not members are not stored, so flooding this device with them achieves
                // nothing.
                if self.peers.members().get(record.device).is_some() {
                    self.learn_incarnation(Some(from), record.device, record.incarnation);
                }
                self.handle_device(Some(from), *record);
            }
        }
    }

    fn handle_storage(&mut self, healthy: bool) {
        let has_changed = self.disk.set_healthy(healthy);
        if has_changed {
            if !healthy {
                self.refuse_unwritten();
            }
            self.disk_health_changed();
        }
    }

    /// Handles a disk that has stopped working or works again. Other devices take over while it does not work, so
    /// continuing afterwards takes a new incarnation.
    pub(crate) fn disk_health_changed(&mut self) {
        if !self.is_disk_healthy() {
            self.suspend_isolated();
        } else if self.peers.knows_any() {
            self.peers.note_absence(OwnAbsence::Stopped);
            self.wake();
        }
        self.dirty_open();
        self.view_changed();
        self.beat_all();
    }

    /// Whether this device's disk works; without it the device may neither decide anything nor accept work.
    pub(crate) fn is_disk_healthy(&self) -> bool {
        self.disk.is_usable(self.env.now(), self.env.config().patience)
    }

    /// Marks all open tasks to be evaluated again.
    pub(crate) fn dirty_open(&mut self) {
        self.agenda.recheck_all(self.store.open().iter().copied());
    }

    /// Notes a change that may allow waiting tasks to be placed.
    pub(crate) fn view_changed(&mut self) {
        self.coordinator.recheck_all();
    }
}
