//! Simulates the part of a node that submits the tasks of a schedule, with the rules of `scheduler/src/schedule.rs`.
//!
//! A script with a due time belongs to the schedule: no client submits it. The script after it is its log: an open task
//! that no device runs, by which the others know that the due time is done.

use super::SimWorld;
use super::event::SimEvent;
use crate::clock::{MS, SECOND, TrueMicros};
use crate::invariants;
use crate::workload::{ClientOp, ScheduleRole};
use rc_scheduler::schedule::{
    ClockHorizon, Missed, Overlap, RunStanding, SETTLE_MS, ScheduleState, ScheduleStep, done_here, is_left_to_others,
    turn,
};
use rc_scheduler::{Fact, FoundTask, Incarnation, Liveness, TaskId, UserCommand, wire};

/// The schedule's own task. All devices store it, so that the run does not depend on how records spread.
const STORED_AS: TaskId = TaskId([7; 16]);
/// The task type of logs.
pub(crate) const LOG: &str = "log";
/// Wall time at the true time zero, as a device's clock shows it if it is right.
pub(super) const ZERO_MS: u64 = 1_700_000_000_000;
/// Pause between two looks.
const PAUSE: TrueMicros = 500 * MS;
/// A device that has been there for so long has acted on a due time of that age, also as the last in line and if it had
/// to wait for answers.
const ACTS_WITHIN: TrueMicros = 45 * SECOND;

/// A device's memory of the schedule.
#[derive(Clone, Copy, Default, Debug)]
pub struct SimScheduleRunner {
    /// Since when it has known what the others do, by its wall clock in milliseconds, and in which incarnation.
    since_ms: Option<(Incarnation, u64)>,
    /// The same in true time.
    since: TrueMicros,
    /// The latest due time that it knows to be done, by the wall clock.
    done_ms: u64,
    /// It waits for an answer.
    waits: bool,
}

impl SimWorld {
    /// Starts the clerk of a device that has just booted.
    pub(crate) fn employ_clerk(&mut self, device: usize) {
        self.clerks[device] = SimScheduleRunner::default();
        if !self.passive[device]
            && (self.has_service() || self.has_catalog() || self.scripts.iter().any(|script| script.due.is_some()))
        {
            let life = self.devices[device].life;
            self.queue.push(self.now + PAUSE, SimEvent::Clerk { device, life });
        }
    }

    /// A clerk looks at the schedule.
    pub(crate) fn clerk(&mut self, device: usize, life: u32) {
        if self.devices[device].life != life || self.devices[device].core.is_none() {
            return;
        }
        if self.has_catalog() {
            return self.keep_catalog(device, life);
        }
        if self.has_service() {
            return self.keep_service(device, life);
        }
        if self.healed {
            self.queue.push(self.now + 10 * SECOND, SimEvent::Clerk { device, life });
            return self.remove_logs(device);
        }
        self.queue.push(self.now + PAUSE, SimEvent::Clerk { device, life });
        self.run_by_hand(device, self.now - PAUSE);
        if !self.clerks[device].waits
            && !matches!(self.due_step(device), None | Some((_, ScheduleStep::Done | ScheduleStep::Wait(_))))
        {
            self.clerks[device].waits = true;
            self.ask_for_logs(device, UserCommand::OpenOf(LOG.to_owned()));
        }
    }

    /// The script of the latest due time, and what the device does about it.
    fn due_step(&mut self, device: usize) -> Option<(usize, ScheduleStep)> {
        let now_ms = self.devices[device].clock.read(self.now).wall_ms;
        let (is_paused, after_ms) = self.schedule_pause();
        let dues = (0..self.scripts.len()).filter_map(|script| Some((self.due_ms(script, device)?, script)));
        let dues: Vec<_> = dues.filter(|(due_ms, _)| *due_ms > ZERO_MS + after_ms).collect();
        let latest = dues.iter().copied().filter(|(due_ms, _)| *due_ms <= now_ms).max();
        let others = self.runs_seen_by(device).into_iter().filter(|(run, _)| Some(*run) != latest.map(|due| due.1));
        let is_busy = others.map(|(_, standing)| standing).any(RunStanding::is_going);
        let horizon = self.clock_horizon(device);
        let view = self.devices[device].core.as_ref()?.view();
        let clerk = &mut self.clerks[device];
        if !horizon.includes(clerk.done_ms) {
            clerk.done_ms = 0;
        }
        let incarnation = view.incarnation();
        if clerk.since_ms.is_none_or(|(of, _)| of != incarnation) {
            (clerk.since_ms, clerk.since) = (Some((incarnation, now_ms + SETTLE_MS)), self.now + SETTLE_MS * MS);
        }
        if !view.is_synced() || is_paused {
            return None;
        }
        let next_ms = dues.iter().map(|(due_ms, _)| *due_ms).filter(|due_ms| *due_ms > now_ms).min();
        let (due_ms, script) = latest?;
        if is_left_to_others(view, [&self.scripts[script].spec].into_iter()) {
            return None;
        }
        let online: Vec<_> =
            view.peers().filter(|peer| peer.liveness == Liveness::Online).map(|peer| peer.device).collect();
        let sight = ScheduleState {
            now_ms,
            due_ms,
            done_ms: clerk.done_ms,
            since_ms: clerk.since_ms?.1,
            is_busy,
            busy_ms: 0,
            turn: turn(view.me(), online, STORED_AS),
            missed: Missed::Once,
            overlap: Overlap::Skip,
        };
        Some((script, sight.step_before(next_ms)))
    }

    /// The logs of all devices have arrived.
    pub(crate) fn logs_arrive(&mut self, device: usize, logs: &[FoundTask]) {
        let horizon = self.clock_horizon(device);
        let marks = logs.iter().filter_map(|found| self.done_by_log(found, device));
        let done = marks.filter(|done_ms| horizon.includes(*done_ms)).max().unwrap_or(0);
        let clerk = &mut self.clerks[device];
        (clerk.done_ms, clerk.waits) = (clerk.done_ms.max(done), false);
        match self.due_step(device) {
            Some((script, ScheduleStep::Submit)) => {
                invariants::a_due_time_comes(self, device, script);
                self.make_way(device, script);
                for beside in 0..self.scripts.len() {
                    if self.scripts[beside].in_schedule == Some(ScheduleRole::Beside(script)) {
                        self.submit_alone(device, beside);
                    }
                }
                self.submit_due(device, script);
            }
            Some((script, ScheduleStep::SkipMissed | ScheduleStep::SkipBusy)) => self.submit_due(device, script + 1),
            _ => {}
        }
    }

    /// The horizon of a device that asks all devices in reach for the time.
    fn clock_horizon(&self, device: usize) -> ClockHorizon {
        let time_of = |device: usize| self.devices[device].clock.read(self.now).wall_ms;
        let answers =
            |other: &usize| *other != device && self.devices[*other].is_awake() && self.net.is_open(device, *other);
        ClockHorizon::new(time_of(device), &Vec::from_iter((0..self.n()).filter(answers).map(time_of)))
    }

    /// The due time of a script by the wall clock, as the time zone data of a device put it.
    fn due_ms(&self, script: usize, device: usize) -> Option<u64> {
        (ZERO_MS + self.scripts.get(script)?.due? / MS).checked_add_signed(-1_000 * i64::from(self.offset_s(device)))
    }

    fn offset_s(&self, device: usize) -> i32 {
        self.zones_ahead_s[device].unwrap_or(0)
    }

    /// The time up to which a log, by its key and its writer, tells a device that due times are done.
    fn done_by_log(&self, log: &FoundTask, device: usize) -> Option<u64> {
        let submitted = log.facts.iter().find_map(|fact| match fact {
            Fact::Submitted(submitted) => Some(submitted),
            _ => None,
        })?;
        let key = wire::decode_spec(&submitted.spec).ok()?.idempotency_key;
        let log = self.scripts.iter().position(|script| script.spec.idempotency_key == key)?;
        let writer = self.devices.iter().position(|it| it.id == submitted.by)?;
        Some(done_here(self.due_ms(log.checked_sub(1)?, writer)?, self.offset_s(writer), self.offset_s(device)))
    }

    fn submit_due(&mut self, device: usize, script: usize) {
        self.clerks[device].waits = true;
        self.submit_alone(device, script);
    }

    /// A submit was answered. After the task of a due time, its log follows.
    pub(crate) fn due_answered(&mut self, device: usize, script: usize, is_accepted: bool) {
        let is_run = self.scripts[script].due.is_some();
        if is_run && is_accepted {
            self.submit_due(device, script + 1);
        } else if is_run || self.scripts[script].spec.task_type == LOG {
            self.clerks[device].waits = false;
        }
    }

    /// The schedule is over: its logs are removed, so that everything can end.
    fn remove_logs(&mut self, device: usize) {
        let Some(core) = &self.devices[device].core else { return };
        let view = core.view();
        let is_log = |task: &TaskId| {
            let is_open = view.status(*task).is_some_and(|status| !status.is_terminal());
            is_open && view.spec(*task).is_some_and(|spec| spec.task_type == LOG)
        };
        let logs: Vec<_> = view.tasks().filter(is_log).collect();
        for log in logs {
            self.client(ClientOp::Cancel(log, device));
        }
    }

    /// The latest due time that must have a run by now, and a device that should have seen to that.
    pub(crate) fn due_by_now(&self) -> Option<(usize, usize)> {
        let latest_first = self.now.checked_sub(ACTS_WITHIN)?;
        let dues = self.scripts.iter().enumerate().filter_map(|(script, it)| Some((it.due?, script)));
        let (_, script) = dues.filter(|(due, _)| *due <= latest_first).max()?;
        let since = self.there_since(latest_first)?;
        (!self.may_be_left_out(script)).then_some((script, since))
    }

    /// A device that has been able to act on due times since this time.
    pub(crate) fn there_since(&self, time: TrueMicros) -> Option<usize> {
        (0..self.n()).find(|device| {
            let (it, clerk) = (&self.devices[*device], &self.clerks[*device]);
            it.is_awake() && !it.disk.full && clerk.since_ms.is_some() && clerk.since <= time
        })
    }
}
