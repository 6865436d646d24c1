//! The scheduler's state machine: dispatches each input to the module that handles it and collects the effects.
//!
//! A handler is a method of the part that it changes, with the others that it needs as parameters. It is a method of
//! [`Scheduler`] only if it needs most of them. Where several methods need the same parts, a type borrows just these:
//! `Case` and `Chooser` decide for the coordinator, `Window` for the holder, `Replicator` and `Purger` keep the records.

mod agenda;
mod environment;

pub(crate) use agenda::Agenda;
pub(crate) use environment::Environment;

use crate::coordinator::{self, Coordinator};
use crate::device::Devices;
use crate::disk::Disk;
use crate::effect::{Entry as DiskEntry, Event, Output};
use crate::handler::Commands;
use crate::holder::Holder;
use crate::id::{DeviceId, TaskId};
use crate::input::Input;
use crate::message::Message;
use crate::replication::Replication;
use crate::session::Peers;
use crate::store::{EndChange, Store};
use crate::time::Now;
use crate::timers::Timer;

/// Counters of dropped input, for the operator.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Counters {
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
    pub(crate) env: Environment,
    pub(crate) agenda: Agenda,
    pub(crate) store: Store,
    pub(crate) replication: Replication,
    pub(crate) peers: Peers,
    pub(crate) devices: Devices,
    pub(crate) disk: Disk,
    pub(crate) coordinator: Coordinator,
    pub(crate) holder: Holder,
    pub(crate) commands: Commands,
}

impl Scheduler {
    /// An empty core; `restore` fills it.
    pub(crate) fn empty(env: Environment, seed: [u8; 32], series: Option<u32>) -> Self {
        let (me, inc) = (env.me(), env.inc());
        Self {
            env,
            agenda: Agenda::default(),
            store: Store::new(me),
            replication: Replication::default(),
            peers: Peers::new(me),
            devices: Devices::new(me, inc, u32::from_le_bytes([seed[0], seed[1], seed[2], seed[3]])),
            disk: Disk::default(),
            coordinator: Coordinator::default(),
            holder: Holder::default(),
            commands: Commands::new(seed, series),
        }
    }

    /// Handles one input. Infallible: invalid messages from peers are counted and dropped, bad commands are answered.
    /// `poll` must have been drained to `Idle` since the previous input.
    pub fn handle(&mut self, now: Now, input: Input) {
        let planned = self.agenda.planned();
        let overslept = planned.is_some_and(|planned| now.mono > planned + self.env.config().isolated);
        self.env.advance(now, planned.filter(|_| overslept).unwrap_or(now.mono));
        if overslept && self.peers.knows_any() {
            self.wake();
        }
        while let Some(timer) = self.agenda.next_due(self.env.now()) {
            self.timer_due(timer);
        }
        match input {
            Input::Tick => {}
            Input::PeerUp(device) => self.peer_up(device),
            Input::PeerDown(device) => self.peer_down(device),
            Input::PeerRefused(device) => self.peer_refused(device),
            Input::Message { from, message } => self.handle_message(from, message),
            Input::Belongs(devices) => self.handle_belongs(devices),
            Input::Device(record) => self.handle_device(None, *record),
            Input::Command { id, command } => self.handle_command(id, command),
            Input::Attempt { task, epoch, event } => self.handle_attempt(task, epoch, event),
            Input::Capacity(capacity) => self.handle_capacity(*capacity),
            Input::OwnUsage { cpu_ppm } => self.handle_own_usage(cpu_ppm),
            Input::Look => self.look(),
            Input::Reclaim => self.reclaim(),
            Input::Persisted { upto } => self.handle_persisted(upto),
            Input::Loaded { task, facts } => self.handle_loaded(task, facts),
            Input::Storage { healthy } => self.handle_storage(healthy),
        }
        self.finish();
    }

    /// The next thing to do. Effects may be carried out in any order, except that `Persist` effects keep theirs, and so
    /// do the `Send` effects to one device.
    pub fn poll(&mut self) -> Output {
        self.agenda.poll()
    }

    /// Derives everything that follows from an input.
    pub(crate) fn finish(&mut self) {
        self.find_neighbours();
        self.settle_dirty();
        self.resume_suspended();
        self.place();
        self.start_next();
        self.settle_dirty();
        self.settle_quiet();
        self.purger().purge_surplus();
        self.flush_grants();
        if let Some(effect) = self.disk.flush(self.env.now()) {
            self.agenda.emit(effect);
        }
        self.replication.flush_purges(&self.disk, &self.peers, &self.store, &mut self.agenda);
        self.replicator().pass_on_if_awaited();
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

    /// Re-evaluates every task that something happened to.
    pub(crate) fn settle_dirty(&mut self) {
        while let Some(task) = self.agenda.next_task() {
            self.commands.touch(task);
            let Some(entry) = self.store.get_mut(task) else { continue };
            for key in entry.normalise() {
                self.disk.stage(DiskEntry::Forget(task, key));
            }
            self.replicator().refresh_replica_set(task);
            // Before the holder would stop the newer attempt.
            self.reopen_if_overtaken(task);
            self.hold(task);
            // First, because a device that is about to receive the record may be the one that has to act.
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
                self.agenda.clear(Timer::Task(task));
                self.agenda.notify(Event::Settled { task });
                alert.into_iter().for_each(|alert| self.agenda.notify(alert));
                self.coordinator.awaits_mut().ended(&self.env, &self.store, &mut self.agenda, task);
            }
            Some(EndChange::Reopened) => self.coordinator.awaits_mut().reopened(task),
            None => {}
        }
    }

    fn timer_due(&mut self, timer: Timer) {
        let Self { env, agenda, store, replication, peers, coordinator, commands, .. } = self;
        match timer {
            Timer::Beat(device) => self.beat_due(device),
            Timer::Silence(device) => self.silence_due(device),
            Timer::Reserve(_) => self.dirty_open(),
            Timer::Digest(device) => self.replicator().digest_due(device),
            Timer::Compare(device) => self.replicator().end_compare(device),
            Timer::Gather(device) => self.replicator().gather_due(device),
            Timer::Sync => self.sync_due(),
            Timer::Task(task) => agenda.recheck(task),
            Timer::Ack => commands.touch_late(env.now()),
            Timer::Gossip | Timer::Quiet | Timer::Recall | Timer::Probe(_) => {}
            Timer::Readings => self.readings_due(),
            Timer::Copies => coordinator.recheck_copies(),
            Timer::Query => self.query_due(),
            Timer::Place => coordinator.recheck_all(),
            Timer::Rebalance => self.rebalance(),
            Timer::Purge => self.purge_due(),
            Timer::Await => coordinator.awaits_mut().ask_again(env, peers, store, replication, agenda),
        }
    }

    fn handle_message(&mut self, from: DeviceId, message: Message) {
        match message {
            Message::Hello(hello) if from != self.env.me() => return self.handle_hello(from, hello),
            Message::Members(members) => {
                members.into_iter().for_each(|member| self.learn_member(from, member));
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
            Message::Hello(_) | Message::Members(_) => {}
            Message::Beat(beat) => self.handle_beat(from, beat),
            Message::Facts(facts) => self.handle_facts(from, facts),
            Message::Stored(stored) => self.replicator().handle_stored(from, stored),
            Message::Ask(ask) => peers.handle_ask(env, disk, replication, from, ask),
            Message::Answer(answer) => self.handle_answer(from, answer),
            Message::Want(want) => {
                holder.handle_want(env, from, want);
                if want.count > 0 {
                    self.show_readings(from);
                }
            }
            Message::Look => self.show_readings(from),
            Message::Grant(grant) => coordinator.handle_grant(env, agenda, from, grant),
            Message::Move(back) => self.handle_move(from, back),
            Message::Announce(announce) => {
                let horizon = disk.horizon();
                self.replicator().handle_announce(from, announce, horizon);
            }
            Message::Digest(digest) => self.replicator().handle_digest(from, digest),
            Message::Summary(summary) => self.replicator().handle_summary(from, summary),
            Message::Lack(lack) => self.replicator().handle_lack(from, lack),
            Message::Strays(strays) => self.replicator().handle_strays(from, strays),
            Message::Strayed(strayed) => self.replicator().handle_strayed(from, strayed),
            Message::PurgedNumbers(rows) => self.handle_purged_numbers(Some(from), rows),
            Message::Tombstones(tombstones) => self.handle_tombstones(tombstones),
            Message::Resend(_) => self.replicator().resend(from),
            Message::Query(query) => self.handle_query(from, query),
            Message::Reply(reply) => self.handle_query_reply(from, reply),
            Message::BatchReply(reply) => commands.handle_batch_reply(peers, agenda, from, reply),
            Message::Live(live) => {
                commands.add_live(from, &live);
                coordinator::handle_live(env, peers, store, agenda, from, live);
            }
            Message::Await(asked) => coordinator.awaits_mut().handle_await(env, store, replication, from, asked),
            Message::Awaited(told) => coordinator.awaits_mut().handle_awaited(peers, store, agenda, from, told),
            Message::Gone(gone) => self.handle_gone(gone),
            Message::Record(record) => {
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
        if self.disk.set_healthy(healthy) {
            if !healthy {
                self.refuse_unwritten();
            }
            self.able_changed();
        }
    }

    /// The disk works again, or has stopped. Others take over while it does not work, so continuing afterwards takes a
    /// new incarnation.
    pub(crate) fn able_changed(&mut self) {
        if !self.is_able() {
            self.suspend_isolated();
        } else if self.peers.knows_any() {
            self.wake();
        }
        self.dirty_open();
        self.view_changed();
        self.beat_all();
    }

    /// Whether this device's disk works; without it the device may neither decide anything nor accept work.
    pub(crate) fn is_able(&self) -> bool {
        self.disk.is_able(self.env.now(), self.env.config().patience)
    }

    pub(crate) fn dirty_open(&mut self) {
        self.agenda.recheck_all(self.store.open().iter().copied());
    }

    /// Something changed that may allow waiting tasks to be placed.
    pub(crate) fn view_changed(&mut self) {
        self.coordinator.recheck_all();
    }
}
