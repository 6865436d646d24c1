//! The main loop: waits for events, feeds them to the scheduler one by one, and carries out all effects after each.

use super::alarm::Alarm;
use super::capacity::PublishedCapacity;
use super::certified::Saved;
use super::disk::Disk;
use super::handle::Handle;
use super::hosts::Hosts;
use super::large::{Large, LargeEvent};
use super::long_runs::LongRuns;
use super::overdue::Overdue;
use super::peers::Peers;
use super::request::{Pending, Request};
use super::schedules::ScheduleWatch;
use super::stop::Stopping;
use super::users::Keepers;
use super::waiters::Waiters;
use super::watch::{CapacityUpdate, SAMPLE_EVERY, SAMPLE_LATEST, SampleSignal};
use crate::base::clock;
use crate::data::blobs::Blobs;
use crate::data::storage::{self, Writer};
use crate::device::name::DeviceName;
use crate::device::policy::{Orders, PolicyHandle};
use crate::node::checkup::Checkup;
use crate::node::invitations::Invitations;
use crate::node::membership::Registrar;
use crate::observe::alerts::Outbox;
use crate::observe::aliases::AliasFinder;
use crate::observe::events::EventLog;
use crate::observe::metrics::MetricCounts;
use crate::observe::stats::Counter;
use crate::observe::telemetry::otlp::Exporter;
use crate::observe::trace::TraceIds;
use crate::running::executor::{Executor, ExecutorEvent};
use crate::running::live::Live;
use crate::running::sandbox::SandboxReport;
use foldhash::HashMap;
use rc_p2p::statements::Statements;
use rc_p2p::{Client, Events, Multiaddr, PeerId};
use rc_scheduler::{Capacity, CommandId, Epoch, Event, Input, Mono, Now, Output, Scheduler, Span, TaskId};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tokio::sync::{broadcast, mpsc, watch};

/// Requests waiting for the driver; when the queue is full, callers wait.
const REQUESTS_MAX: usize = 1024;
/// Events buffered for a slow watcher; after that it misses the oldest.
const NEWS_MAX: usize = 1024;
/// Inputs taken from one source before the others get their turn.
const TURN_MAX: usize = 64;

/// Everything a driver is built from.
pub(crate) struct Parts {
    pub(crate) core: Scheduler,
    pub(crate) name: DeviceName,
    pub(crate) invitations: Invitations,
    pub(crate) registrar: Registrar,
    pub(crate) checkup: Checkup,
    /// The statements of a certified cluster, as they are on disk.
    pub(crate) statements: Option<Statements>,
    pub(crate) client: Client,
    pub(crate) events: Events,
    pub(crate) known: Vec<(PeerId, Vec<Multiaddr>)>,
    pub(crate) versions: BTreeMap<rc_scheduler::DeviceId, String>,
    pub(crate) hosts: Arc<Hosts>,
    /// Whether there are addresses from a ticket, to be deleted once a member has been reached.
    pub(crate) has_seeds: bool,
    pub(crate) writer: Writer,
    /// Holds at most one event for each job in the writer's queue.
    pub(crate) disk_events: mpsc::UnboundedReceiver<storage::Event>,
    pub(crate) executor: Executor,
    pub(crate) executor_events: mpsc::Receiver<ExecutorEvent>,
    pub(crate) blobs: Blobs,
    pub(crate) live: Live,
    pub(crate) capacity: Capacity,
    pub(crate) published: PublishedCapacity,
    /// Task types that are offered only while this device is the only member.
    pub(crate) alone: BTreeSet<String>,
    pub(crate) capacity_events: mpsc::Receiver<CapacityUpdate>,
    pub(crate) signal: Arc<SampleSignal>,
    pub(crate) policy: PolicyHandle,
    pub(crate) orders: Orders,
    pub(crate) counter: Counter,
    pub(crate) aliases: AliasFinder,
    pub(crate) spans: Option<Exporter>,
    pub(crate) alerts: Option<Outbox>,
    pub(crate) listening: watch::Sender<Vec<Multiaddr>>,
    pub(crate) ports: crate::node::driver::ports::Ports,
    /// Damage found on disk at the start, in words.
    pub(crate) disk_found: Vec<String>,
    pub(crate) sandbox: Arc<SandboxReport>,
    /// Time for which this device has run at least, over all its starts.
    pub(crate) ran_least: Span,
}

/// The task that owns the scheduler.
pub(crate) struct Driver {
    pub(super) core: Scheduler,
    pub(super) name: DeviceName,
    pub(super) invitations: Invitations,
    pub(super) registrar: Registrar,
    pub(super) client: Client,
    events: Events,
    pub(super) peers: Peers,
    /// Devices that came online and have not said their names yet.
    pub(super) nameless: BTreeSet<rc_scheduler::DeviceId>,
    pub(super) has_seeds: bool,
    pub(super) disk: Disk,
    disk_events: mpsc::UnboundedReceiver<storage::Event>,
    pub(super) executor: Executor,
    executor_events: mpsc::Receiver<ExecutorEvent>,
    pub(super) large: Large,
    pub(super) live: Live,
    large_events: mpsc::UnboundedReceiver<LargeEvent>,
    pub(super) capacity: Capacity,
    pub(super) published: PublishedCapacity,
    pub(super) alone: BTreeSet<String>,
    /// Types from `alone` that have been withdrawn.
    pub(super) withdrawn: BTreeSet<String>,
    capacity_events: mpsc::Receiver<CapacityUpdate>,
    signal: Arc<SampleSignal>,
    sampled_at: Mono,
    requests: mpsc::Receiver<Request>,
    requests_ended: bool,
    pub(super) pending: BTreeMap<CommandId, Pending>,
    pub(super) next_command: CommandId,
    pub(super) waiters: Waiters,
    /// Start times of the attempts running on this device.
    pub(super) attempts: HashMap<(TaskId, Epoch), Mono>,
    pub(super) long_runs: LongRuns,
    pub(super) overdue: Overdue,
    pub(super) news: broadcast::Sender<Event>,
    pub(super) log: EventLog,
    pub(super) counts: MetricCounts,
    pub(super) spans: Option<Exporter>,
    pub(super) alerts: Option<Outbox>,
    pub(super) listening: watch::Sender<Vec<Multiaddr>>,
    pub(super) ports: crate::node::driver::ports::Ports,
    pub(super) disk_found: Vec<String>,
    /// Running time of earlier starts that the scheduler had not saved.
    pub(super) ran_unsaved: Span,
    pub(super) last_accepted: Option<TaskId>,
    pub(super) keepers: Keepers,
    pub(super) aliases: AliasFinder,
    pub(super) schedule_watch: ScheduleWatch,
    pub(super) started: Mono,
    /// Number of invalid messages and records received.
    pub(super) bad_messages: u64,
    pub(super) stopping: Option<Stopping>,
    /// This device is leaving the cluster.
    pub(super) leaving: bool,
    pub(super) certified: Saved,
    statement_changes: watch::Receiver<u64>,
    wake: Option<Mono>,
    /// The time of the scheduler's last input.
    pub(super) fed_at: Now,
    /// An attempt has started since the last turn.
    pub(super) has_started: bool,
}

impl Driver {
    /// Builds a driver and a handle to it.
    pub(crate) fn new(parts: Parts) -> (Self, Handle) {
        let (requests_in, requests) = mpsc::channel(REQUESTS_MAX);
        let (news, _) = broadcast::channel(NEWS_MAX);
        let (me, life) = (parts.core.view().me(), parts.core.view().incarnation());
        let handle = Handle {
            requests: requests_in,
            news: news.clone(),
            log: EventLog::new(life.boots),
            blobs: parts.blobs.clone(),
            live: parts.live.clone(),
            policy: parts.policy,
            orders: parts.orders,
            traces: Arc::new(TraceIds::new(me, life)),
            counter: parts.counter,
            aliases: parts.aliases.clone(),
            spans: parts.spans.clone(),
            sandbox: parts.sandbox,
            invitations: parts.invitations.clone(),
            registrar: parts.registrar.clone(),
            name: parts.name.clone(),
            checkup: parts.checkup,
        };
        parts.live.ask(Arc::new(handle.downgrade()));
        handle.counter.ask(Arc::new(handle.downgrade()));
        handle.checkup.set_driver(Box::new(handle.downgrade()));
        let (large, large_events) = Large::new(parts.blobs);
        let ran_unsaved = Span(parts.ran_least.0.saturating_sub(parts.core.view().ran().0));
        let driver = Self {
            core: parts.core,
            name: parts.name,
            invitations: parts.invitations,
            registrar: parts.registrar,
            events: parts.events,
            peers: Peers::new(&parts.known, parts.versions, parts.hosts),
            nameless: BTreeSet::new(),
            has_seeds: parts.has_seeds,
            disk: Disk::new(parts.writer),
            disk_events: parts.disk_events,
            executor: parts.executor,
            executor_events: parts.executor_events,
            large,
            live: parts.live,
            large_events,
            capacity: parts.capacity,
            published: parts.published,
            alone: parts.alone,
            withdrawn: BTreeSet::new(),
            capacity_events: parts.capacity_events,
            signal: parts.signal,
            sampled_at: clock::now().mono,
            requests,
            requests_ended: false,
            pending: BTreeMap::new(),
            next_command: 1,
            waiters: Waiters::default(),
            attempts: HashMap::default(),
            long_runs: LongRuns::default(),
            overdue: Overdue::default(),
            news,
            log: handle.events().clone(),
            counts: MetricCounts::default(),
            spans: parts.spans,
            alerts: parts.alerts,
            listening: parts.listening,
            ports: parts.ports,
            disk_found: parts.disk_found,
            ran_unsaved,
            last_accepted: None,
            aliases: parts.aliases,
            keepers: Keepers::default(),
            schedule_watch: ScheduleWatch::default(),
            started: clock::now().mono,
            bad_messages: 0,
            stopping: None,
            leaving: false,
            certified: Saved::new(parts.statements),
            statement_changes: parts.client.statement_changes(),
            client: parts.client,
            wake: None,
            fed_at: clock::now(),
            has_started: false,
        };
        (driver, handle)
    }

    /// Runs until it is told to stop or all handles are gone; then writes everything to disk and disconnects.
    pub(crate) async fn run(mut self) {
        self.tell_users_tasks();
        self.overdue = Overdue::of(self.core.view());
        self.drain();
        self.feed(Input::Capacity(Box::new(self.capacity.clone())));
        if self.core.view().members().present().any(|device| device == self.core.view().me()) {
            // It may have been stopped while it was leaving.
            self.store_for_others(true);
        } else {
            tracing::warn!("{}", super::leave::REMOVED);
        }
        // The network may have heard something since it was started.
        self.statements_changed();
        let mut alarm = Alarm::new();
        while !self.has_stopped() {
            let may_wait = self.core.view().is_streaming() && self.stopping.is_none();
            self.disk.flush(clock::now().mono, may_wait);
            alarm.set(self.next_wake());
            tokio::select! {
                biased;
                Some(event) = self.disk_events.recv() => self.handle_disk(event),
                Some(event) = self.executor_events.recv() => self.handle_executor(event),
                Some(event) = self.large_events.recv() => self.handle_large(event),
                event = self.events.next() => match event {
                    Some(event) => self.handle_network(event),
                    None => self.network_ended(),
                },
                Some(update) = self.capacity_events.recv() => self.handle_capacity(update),
                request = self.requests.recv(), if !self.requests_ended => match request {
                    Some(request) => self.handle_request(request),
                    None => {
                        self.requests_ended = true;
                        self.begin_stop(None);
                    }
                },
                Ok(()) = self.statement_changes.changed() => self.statements_changed(),
                () = alarm.ring() => {}
            }
            self.take_turns();
            if std::mem::take(&mut self.has_started) && !self.core.view().is_streaming() {
                // Lets the attempt run first: if it ends at once, its end shares a sync with its lease.
                tokio::task::yield_now().await;
                self.take_turns();
            }
            let now = clock::now().mono;
            self.disk.retry(now);
            if self.wake.is_some_and(|wake| wake <= now) {
                self.feed(Input::Tick);
            }
            if now.since(self.sampled_at) >= SAMPLE_EVERY {
                self.sampled_at = now;
                self.signal.busy.store(!self.attempts.is_empty(), Ordering::Relaxed);
                self.signal.asks_internet.store(self.core.view().asks_internet(), Ordering::Relaxed);
                self.signal.notify.notify_one();
                self.notice_long_runs(now);
                self.cancel_overdue();
            }
        }
        self.disk.flush(clock::now().mono, false);
        self.log.close();
        let Self { client, events, disk, stopping, disk_events, .. } = self;
        drop(disk_events);
        super::stop::close(client, events, disk, stopping).await;
    }

    /// Handles further events that have arrived meanwhile, so that one wake-up serves many inputs.
    fn take_turns(&mut self) {
        for _ in 0..TURN_MAX {
            let Ok(event) = self.disk_events.try_recv() else { break };
            self.handle_disk(event);
        }
        for _ in 0..TURN_MAX {
            let Ok(event) = self.executor_events.try_recv() else { break };
            self.handle_executor(event);
        }
        for _ in 0..TURN_MAX {
            let Some(event) = self.events.try_next() else { break };
            self.handle_network(event);
        }
        for _ in 0..TURN_MAX {
            let Ok(request) = self.requests.try_recv() else { break };
            self.handle_request(request);
        }
    }

    fn next_wake(&self) -> Option<Mono> {
        let stop = self.stopping.as_ref().map(Stopping::deadline);
        [self.wake, self.disk.wake(), stop, Some(self.sampled_at + SAMPLE_LATEST)].into_iter().flatten().min()
    }

    /// Gives the scheduler an input and carries out all resulting effects.
    pub(super) fn feed(&mut self, input: Input) {
        self.fed_at = clock::now();
        self.core.handle(self.fed_at, input);
        self.drain();
    }

    fn drain(&mut self) {
        loop {
            match self.core.poll() {
                Output::Effect(effect) => self.carry_out(effect),
                Output::Idle { wake } => {
                    self.wake = wake;
                    return;
                }
            }
        }
    }
}
