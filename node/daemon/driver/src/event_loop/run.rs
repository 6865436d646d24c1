//! The main loop: waits for events, feeds them to the scheduler one by one, and carries out all effects after each.

use crate::attempts::blob_staging::StagingEvent;
use crate::capacity::watch::CapacityUpdate;
use crate::event_loop::alarm::DeadlineTimer;
use crate::event_loop::state::Driver;
use crate::handle::request::DriverRequest;
use crate::handle::{DeviceAccess, DriverHandle};
use crate::network::own_membership::REMOVED;
use rc_node_base::clock;
use rc_node_runner::executor::{AbandonedCount, ExecutorEvent};
use rc_node_store::storage;
use rc_scheduler::{MonoTime, SchedulerInput};
use tokio::sync::{mpsc, watch};

/// Requests waiting for the driver; when the queue is full, callers wait.
const REQUESTS_MAX: usize = 1024;
/// Inputs taken from one source before the others get their turn.
const TURN_MAX: usize = 64;

/// The channels that wake the driver.
pub struct EventSources {
    /// Holds at most one event for each job in the writer's queue.
    pub disk: mpsc::UnboundedReceiver<storage::WriterEvent>,
    /// Starts, progress and ends of attempts.
    pub executor: mpsc::Receiver<ExecutorEvent>,
    /// The handlers that still run although their attempts have ended.
    pub abandoned: AbandonedCount,
    /// Transfers of the data of attempts.
    pub staging: mpsc::UnboundedReceiver<StagingEvent>,
    /// Connections and messages.
    pub network: rc_p2p::EventReceiver,
    /// Measurements, and changes of the owner's policy.
    pub capacity: mpsc::Receiver<CapacityUpdate>,
    /// Counts the changes to the signed statements of a certified cluster, which say who is a member and who is revoked.
    pub statements: watch::Receiver<u64>,
}

/// The task that owns the driver.
pub struct DriverLoop {
    driver: Driver,
    sources: EventSources,
    requests: mpsc::Receiver<DriverRequest>,
    requests_ended: bool,
    network_ended: bool,
}

impl DriverLoop {
    /// Builds the loop and a handle to it.
    pub fn new(driver: Driver, sources: EventSources, device: DeviceAccess) -> (Self, DriverHandle) {
        let (sender, requests) = mpsc::channel(REQUESTS_MAX);
        let handle = DriverHandle::new(sender, &driver, device);
        (Self { driver, sources, requests, requests_ended: false, network_ended: false }, handle)
    }

    /// Runs until it is told to stop or all handles are gone; then writes everything to disk and disconnects.
    pub async fn run(mut self) {
        self.driver.begin();
        let mut alarm = DeadlineTimer::new();

        while !self.driver.advance_stop() {
            // The device is "streaming" while short attempts end in quick succession and more are queued. Writes may then
            // wait for those of the next turns, so that they share a disk sync.
            let may_wait = self.driver.core.view().is_streaming() && !self.driver.shutdown.has_begun();
            self.driver.disk.flush(clock::now().mono, may_wait);
            alarm.set(self.driver.next_wake());

            self.handle_next(&mut alarm).await;
            self.take_turns();
            let has_attempt_started = self.driver.attempts.take_started();
            if has_attempt_started && !self.driver.core.view().is_streaming() {
                // Lets the new attempt run before the next flush. If it ends at once, one disk sync stores both its lease
                // and its end.
                tokio::task::yield_now().await;
                self.take_turns();
            }
            self.driver.handle_time(clock::now().mono);
        }

        // No further turn follows whose writes could share the sync.
        let may_wait = false;
        self.driver.disk.flush(clock::now().mono, may_wait);
        self.driver.telemetry.events().close();
        drop(self.sources.disk);
        let client = self.driver.links.client().clone();
        self.driver.shutdown.close(client, self.sources.network, self.driver.disk).await;
    }

    /// Waits for one event or for the alarm.
    async fn handle_next(&mut self, alarm: &mut DeadlineTimer) {
        let Self { driver, sources, requests, requests_ended, network_ended } = self;
        tokio::select! {
            biased;
            Some(event) = sources.disk.recv() => driver.handle_disk(event),
            Some(event) = sources.executor.recv() => driver.handle_executor(event),
            () = sources.abandoned.changed() => driver.count_abandoned_handlers(),
            Some(event) = sources.staging.recv() => driver.handle_staging(event),
            // Statements come before network events. If a peer has brought a revocation, the driver thus knows of it
            // before it handles any later message from that peer.
            Ok(()) = sources.statements.changed() => driver.statements_changed(),
            event = sources.network.next(), if !*network_ended => match event {
                Some(event) => driver.handle_network(event),
                None => {
                    tracing::error!("the network stopped unexpectedly; stopping the node");
                    *network_ended = true;
                    driver.begin_stop(None);
                }
            },
            Some(update) = sources.capacity.recv() => driver.handle_capacity(update),
            request = requests.recv(), if !*requests_ended => match request {
                Some(request) => driver.handle_request(request),
                None => {
                    *requests_ended = true;
                    driver.begin_stop(None);
                }
            },
            // The alarm only ends the wait. The caller then runs everything that is due, in `handle_time`.
            () = alarm.ring() => {}
        }
        // The event may have brought a revocation, or a task that a revoked device has queued.
        driver.cancel_barred();
    }

    /// Handles further events that have arrived meanwhile, so that one wake-up serves many inputs.
    fn take_turns(&mut self) {
        for _ in 0..TURN_MAX {
            let Ok(event) = self.sources.disk.try_recv() else { break };
            self.driver.handle_disk(event);
        }

        for _ in 0..TURN_MAX {
            let Ok(event) = self.sources.executor.try_recv() else { break };
            self.driver.handle_executor(event);
        }

        for _ in 0..TURN_MAX {
            let Some(event) = self.sources.network.try_next() else { break };
            // As in `handle_next`, a revocation must take effect before the event is handled.
            if self.sources.statements.has_changed().unwrap_or(false) {
                self.sources.statements.mark_unchanged();
                self.driver.statements_changed();
                self.driver.cancel_barred();
            }
            self.driver.handle_network(event);
            self.driver.cancel_barred();
        }

        for _ in 0..TURN_MAX {
            let Ok(request) = self.requests.try_recv() else { break };
            self.driver.handle_request(request);
        }
    }
}

impl Driver {
    /// Gives the restored scheduler its first inputs.
    fn begin(&mut self) {
        // A cutoff is the number of the last task that still counts from a revoked device.
        self.tasks.veto.set_cutoffs(self.membership.cutoffs(self.core.view().me()), self.core.view());
        // Carries out the effects that the scheduler has produced while it was restored.
        self.drain();
        self.feed(self.capacity.input(self.core.view()));

        if self.core.view().members().present().any(|device| device == self.core.view().me()) {
            // If the node was stopped while it was leaving, it has announced that it stores no records for others. It is
            // still a member, so it takes that back.
            self.store_for_others(true);
        } else {
            tracing::warn!("{REMOVED}");
        }

        // The network may have received statements since it was started.
        self.statements_changed();
        self.cancel_barred();
    }

    /// Lets the scheduler handle its timers that are due.
    pub fn catch_up(&mut self, now: MonoTime) {
        if self.core.wake().is_some_and(|wake| wake <= now) {
            self.feed(SchedulerInput::Tick);
        }
    }

    /// Runs everything that is due: disk retries, the scheduler's timers, and the periodic checks.
    fn handle_time(&mut self, now: MonoTime) {
        self.disk.retry(now);
        self.catch_up(now);
        self.attempts.review_suspensions(self.core.view());

        if self.capacity.is_sample_due(now) {
            // The device is "resting" while the owner's policy keeps its commands suspended.
            let is_busy = !self.attempts.is_empty() && !self.capacity.is_resting();
            self.capacity.sample(now, is_busy, self.core.view().asks_internet());

            // These checks run with each measurement, so that they need no timers of their own.
            for (task, epoch) in self.attempts.take_long_runs(now) {
                self.telemetry.notice_long_run(task, epoch, now, self.core.view());
            }
            self.cancel_overdue();
            if self.attempts.blobs().take_shortage() || !self.core.view().is_storage_healthy() {
                self.core.make_room();
                self.drain();
            }
            self.telemetry.alerts().tick();
        }
    }

    fn next_wake(&self) -> Option<MonoTime> {
        [self.core.wake(), self.disk.wake(), self.shutdown.wake(), Some(self.capacity.wake())]
            .into_iter()
            .flatten()
            .min()
    }

    /// Returns whether the node may close: nothing runs and everything is on disk, or the time limit has passed and no handler
    /// makes it [linger](super::shutdown).
    fn advance_stop(&mut self) -> bool {
        let is_overdue = |driver: &Self| driver.shutdown.deadline().is_some_and(|limit| clock::now().mono >= limit);
        if !self.shutdown.has_begun() {
            return false;
        }

        let view = self.core.view();
        let has_other_members = view.members().present().any(|device| device != view.me());
        if is_overdue(self) && has_other_members && self.attempts.would_overlap_retry() {
            self.shutdown.linger();
            return false;
        }

        self.shutdown.end_lingering();
        self.attempts.is_empty() && self.disk.is_idle() || is_overdue(self)
    }
}
