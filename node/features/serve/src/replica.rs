//! Watches the program of one replica, and decides when it is ready and when it has to be stopped.

use std::sync::Arc;
use std::time::Duration;

use rc_node_base::calendar::timestamp::rfc3339;
use rc_node_base::clock;
use rc_node_base::units::show_duration;
use rc_node_handler::TaskContext;
use rc_node_model::serve::{KILLED_NOTE_PREFIX, ReplicaPhase};
use rc_scheduler::service::{ReplicaLoad, ReplicaStage, TRIAL_MS};
use tokio::time::{Instant, sleep, timeout};

use crate::crashes::CrashHistory;
use crate::hub::{ReplicaHub, ReplicaSlot, SlotState};
use crate::port::{ANSWER_TIME_MAX, ProgramPort};

/// Time for the open connections of a replica that is cancelled.
pub const CONNECTIONS_GRACE: Duration = Duration::from_secs(30);
/// The time for which a device tells that it has killed a program.
const KILL_NOTE_TIME: Duration = Duration::from_mins(60);

/// A program without a port is ready when it has run for this long.
const SETTLE_TIME: Duration = Duration::from_secs(1);
/// The pause between the checks of a program that starts is a tenth of its time so far, within these limits.
const START_PAUSE_MIN: Duration = Duration::from_millis(10);
const START_PAUSE_MAX: Duration = Duration::from_millis(500);
/// The pause between the checks of a ready program, and after one that failed.
const CHECK_PAUSE: Duration = Duration::from_secs(10);
const RECHECK_PAUSE: Duration = Duration::from_secs(2);
/// A program that has sent a part of an answer may be working on the rest for this long.
const ANSWER_PAUSE_MAX: Duration = Duration::from_secs(60);
/// The pause between two looks at the time that is left for open connections.
const STOP_PAUSE: Duration = Duration::from_millis(100);
/// Failed checks in a row after which the program is stopped.
const FAILED_CHECKS_MAX: u32 = 3;

/// Why a program has to be stopped.
#[derive(Debug, PartialEq, Eq)]
pub enum ReplicaStop {
    /// Its attempt ends.
    Cancelled,
    /// It has had no connection for long.
    Unused,
    /// It no longer passes the checks; with the last error.
    Unhealthy(String),
    /// It has not become ready in time; with words for people.
    NeverReady(String),
}

/// A replica that is listed in the [`ReplicaHub`].
#[derive(Debug)]
pub struct LocalReplica {
    pub(crate) hub: ReplicaHub,
    pub(crate) slot: Arc<ReplicaSlot>,
}

impl Drop for LocalReplica {
    fn drop(&mut self) {
        // Releases the connections that wait for it.
        self.enter(ReplicaPhase::Stopping);
        self.hub.remove(&self.slot);
    }
}

/// Keeps a program from sleeping until it is dropped.
struct ReplicaVisit(Arc<ReplicaSlot>);

impl Drop for ReplicaVisit {
    fn drop(&mut self) {
        self.0.state.send_modify(|state| state.visits -= 1);
    }
}

impl LocalReplica {
    /// Keeps the program awake for a command in its sandbox. `None` if it sleeps, or is likely to take the command with it
    /// because it has ended and is not ready again.
    pub fn visit(&self) -> Option<impl Send + Sync + use<>> {
        let enter = |state: &mut SlotState| {
            let is_running =
                matches!(state.phase, ReplicaPhase::Starting | ReplicaPhase::Ready | ReplicaPhase::Unhealthy);
            state.visits += usize::from(is_running);
            is_running
        };
        self.slot.state.send_if_modified(enter).then(|| ReplicaVisit(Arc::clone(&self.slot)))
    }

    /// Publishes a phase.
    pub fn enter(&self, phase: ReplicaPhase) {
        if self.slot.state.send_if_modified(|state| std::mem::replace(&mut state.phase, phase) != phase) {
            self.hub.announce();
        }
    }

    pub(crate) fn publish(&self, change: impl FnOnce(&mut SlotState)) {
        self.slot.state.send_modify(change);
        self.hub.announce();
    }

    /// The program has ended after a run of this length, and starts again; `how` completes "it …".
    pub fn restarts(&self, run: Duration, how: &str) {
        self.publish(|state| {
            state.phase = ReplicaPhase::Restarting;
            state.stage = if state.stage.is_on_trial() { ReplicaStage::Died } else { state.stage };
            state.crashes.add(run, how);

            let count = state.restarts.as_ref().map_or(1, |(count, _)| count + 1);
            let times = if count == 1 { "once,".to_owned() } else { format!("{count} times, last") };
            let at = rfc3339(clock::now().wall_ms);
            state.restarts = Some((count, format!("{times} at {at}: after {}, it {how}", show_duration(run))));
        });
    }

    /// Publishes a file that the program has written outside of a volume.
    pub fn note_unsaved(&self, file: String) {
        self.publish(|state| state.unsaved_file = Some(file));
    }

    /// The program was stopped; `killed_after` is the time after which it had not ended.
    pub fn note_stop(&self, killed_after: Option<Duration>) {
        self.publish(|state| (state.claim, state.load) = (None, state.load.and(Some(ReplicaLoad::Quiet))));
        let key = format!("{KILLED_NOTE_PREFIX}{}", self.slot.service());
        match killed_after {
            Some(time) => self.hub.set_note_for(KILL_NOTE_TIME, key, show_duration(time)),
            None => self.hub.set_note(key, None),
        }
    }

    /// Waits until a client is connected, or has been since the count of connections was `seen`. Returns that count.
    pub async fn until_used(&self, seen: u64) -> u64 {
        let mut states = self.slot.state.subscribe();
        let used = states.wait_for(|state| state.connections > 0 || state.uses != seen).await;
        used.map_or(seen, |state| state.uses)
    }

    /// Waits until a connection has begun or ended, or the phase has changed.
    pub async fn until_active(&self) {
        // The slot owns the sender, so the wait cannot fail.
        drop(self.slot.state.subscribe().changed().await);
    }

    /// Lends the room of an idle replica until a connection needs its program, and the room is free again.
    pub async fn until_needed(&self) {
        // The slot owns the sender, so the waits cannot fail.
        let mut states = self.slot.state.subscribe();
        while states.borrow().stage != ReplicaStage::Steady || states.borrow().connections == 0 {
            self.publish(|state| (state.stage, state.crashes) = (ReplicaStage::Asleep, CrashHistory::default()));
            drop(states.wait_for(|state| state.connections > 0).await);
            self.publish(|state| state.stage = ReplicaStage::Waking);
            drop(states.wait_for(|state| state.stage != ReplicaStage::Waking || state.connections == 0).await);
        }
    }

    /// Leaves the declared port to a program that is about to start in the device's network, if it may need that. Until
    /// a start has shown it, a program that `names_port` is expected on the port that it is told.
    pub async fn free_declared_port(&self, names_port: bool) {
        let service = self.slot.service();
        let known = self.hub.takes_port().get(service).copied();
        let has_failed = self.slot.state.borrow().restarts.is_some() && self.slot.state.borrow().port.is_none();
        if let Some(port) = self.slot.options.port
            && (known.unwrap_or(!names_port) || has_failed)
        {
            let claim = self.hub.claims().claim(service, port).await;
            self.slot.state.send_modify(|state| state.claim = Some(claim));
        }
    }

    /// Watches a program that has just started, until it has to be stopped.
    pub async fn attend(&self, ctx: &TaskContext, port: Option<ProgramPort>) -> ReplicaStop {
        tokio::select! {
            stop = self.watch(ctx, port) => return stop,
            () = ctx.cancelled() => {}
        }
        self.enter(ReplicaPhase::Stopping);

        // The time shrinks if the device is needed meanwhile.
        let begun = Instant::now();
        let mut states = self.slot.state.subscribe();
        while begun.elapsed() + self.slot.options.stop_timeout() < ctx.stop_grace() && !ctx.suspension().is_wanted() {
            if timeout(STOP_PAUSE, states.wait_for(|state| state.connections == 0)).await.is_ok() {
                break;
            }
        }
        ReplicaStop::Cancelled
    }

    async fn watch(&self, ctx: &TaskContext, port: Option<ProgramPort>) -> ReplicaStop {
        let Some(mut port) = port else {
            sleep(SETTLE_TIME).await;
            self.enter(ReplicaPhase::Ready);
            return self.mature().await;
        };
        let begun = Instant::now();
        if let Err(why) = self.until_ready(&mut port).await {
            return ReplicaStop::NeverReady(why);
        }
        let start_time = begun.elapsed();

        let port = Arc::new(port);
        let service = self.slot.service();
        let declared = port.declared_use;
        self.hub.takes_port().extend(port.probe.as_ref().map(|_| (service.to_owned(), declared.is_some())));
        self.slot.state.send_modify(|state| {
            state.claim = (declared == Some(true)).then(|| self.hub.claims().hold(service, port.number));
            state.has_device_port = declared.is_some();
            state.port = Some(Arc::clone(&port));
        });

        self.enter(ReplicaPhase::Ready);
        tokio::select! {
            () = self.until_unused() => ReplicaStop::Unused,
            why = self.until_unhealthy(ctx, &port) => ReplicaStop::Unhealthy(why),
            never = self.mature() => never,
            never = self.measure_load(start_time) => never,
        }
    }

    /// Ends the trial and the crash loop of a program that stays ready. Never returns.
    async fn mature(&self) -> ReplicaStop {
        let ready_at = Instant::now();
        if self.slot.state.borrow().stage.is_on_trial() {
            sleep(Duration::from_millis(TRIAL_MS)).await;
            self.publish(|state| state.stage = ReplicaStage::Steady);
        }
        if self.slot.state.borrow().crashes.crash_loop.is_some() {
            let recovery_time = self.slot.state.borrow().crashes.recovery_time();
            sleep(recovery_time.saturating_sub(ready_at.elapsed())).await;
            self.publish(|state| state.crashes.crash_loop = None);
        }
        std::future::pending().await
    }

    async fn until_ready(&self, port: &mut ProgramPort) -> Result<(), String> {
        let options = &self.slot.options;
        let begun = Instant::now();
        while let Err(why) = port.check(options.ready.as_deref(), sleep(ANSWER_TIME_MAX)).await {
            if port.finds_declared().await {
                continue;
            }
            if begun.elapsed() >= options.start_timeout() {
                let limit = show_duration(options.start_timeout());
                return Err(format!("the program was not ready within {limit} (--start-timeout): {why}"));
            }
            sleep((begun.elapsed() / 10).clamp(START_PAUSE_MIN, START_PAUSE_MAX)).await;
        }
        Ok(())
    }

    async fn until_unused(&self) {
        let Some(idle) = self.slot.options.idle() else { return std::future::pending().await };
        let mut states = self.slot.state.subscribe();
        loop {
            let Ok(uses) = states.wait_for(|state| state.connections == 0).await.map(|state| state.uses) else {
                return;
            };

            let is_quiet = timeout(idle, states.wait_for(|state| state.uses != uses)).await.is_err();
            let rest = |state: &mut SlotState| {
                let is_unused = state.uses == uses && state.visits == 0 && state.phase == ReplicaPhase::Ready;
                state.phase = if is_unused { ReplicaPhase::Idle } else { state.phase };
                is_unused
            };

            if is_quiet && self.slot.state.send_if_modified(rest) {
                return self.hub.announce();
            }
        }
    }

    /// Without a path, only a refused connection leads to checks: an unused program is not woken.
    async fn until_unhealthy(&self, ctx: &TaskContext, port: &ProgramPort) -> String {
        let path = self.slot.options.ready.as_deref();
        let mut failed = 0;
        loop {
            tokio::select! {
                () = sleep(if failed > 0 { RECHECK_PAUSE } else { CHECK_PAUSE }), if failed > 0 || path.is_some() => {}
                () = self.slot.refused.notified(), if failed == 0 => {}
            }

            match port.check(path, self.time_for_check()).await {
                Ok(()) => failed = 0,
                Err(_) if ctx.suspension().is_wanted() => continue,
                Err(_) if failed + 1 < FAILED_CHECKS_MAX => failed += 1,
                // Some programs answer with an error while they work for a client.
                Err(_) if self.slot.accepted.is_in_use(Instant::now(), Duration::ZERO) => {}
                Err(why) => return why,
            }
            self.enter(if failed == 0 { ReplicaPhase::Ready } else { ReplicaPhase::Unhealthy });
        }
    }

    /// Completes when a check has waited for too long. A program that serves one client at a time answers it only after
    /// those that came before, so their time does not count.
    pub(crate) async fn time_for_check(&self) {
        sleep(ANSWER_TIME_MAX).await;

        let late_at = Instant::now();
        let is_busy = || self.slot.accepted.is_in_use(late_at, ANSWER_PAUSE_MAX);
        if is_busy() {
            while is_busy() {
                sleep(RECHECK_PAUSE).await;
            }
            sleep(ANSWER_TIME_MAX).await;
        }
    }
}
