//! Delivers events, one at a time, to the device or part of the world that they concern.

use super::event::SimEvent;
use super::executor::AttemptStage;
use super::{SimWorld, TICK_LATE_MAX};
use crate::clock::{MS, SECOND};
use crate::invariants;
use crate::workload::{AttemptPattern, TRANSFER_REPORT};
use rc_scheduler::{AttemptEvent, AttemptOutcome, Effect, Epoch, ErrorClass, PollOutput, SchedulerInput, TaskId};

impl SimWorld {
    pub(crate) fn dispatch(&mut self, event: SimEvent) {
        if let Some((device, source)) = event.meant_for()
            && self.devices[device].asleep_since.is_some()
        {
            // A suspended attempt gets a new time when it resumes.
            if !self.is_attempt_asleep(&event) {
                self.devices[device].inbox.push((source, event));
            }
            return;
        }
        if self.is_attempt_asleep(&event) {
            return;
        }
        match event {
            SimEvent::Tick { device, stamp } => {
                if self.devices[device].tick_stamp == stamp {
                    self.devices[device].tick_at = None;
                    self.feed(device, SchedulerInput::Tick);
                }
            }
            SimEvent::Flushed { device, life } => self.flushed(device, life),
            SimEvent::Loaded { device, life, task } => self.loaded(device, life, task),
            SimEvent::Frame { from, to, link, message } => self.frame_arrives(from, to, link, message),
            SimEvent::Statements { from, to, link, told } => self.statements_arrive(from, to, link, told),
            SimEvent::Fin { from, to, link } => self.fin_arrives(from, to, link),
            SimEvent::Up { device, peer, link } => self.link_up(device, peer, link),
            SimEvent::Down { device, peer, link } => self.link_down(device, peer, link),
            SimEvent::Refused { device, peer } => self.link_refused(device, peer),
            SimEvent::Dial { a, b } => self.dial(a, b),
            SimEvent::Probe { device, peer, link } => self.probe(device, peer, link),
            SimEvent::Gossip { to, record } => self.feed(to, SchedulerInput::Device(record)),
            SimEvent::Stage { device, task, epoch, stamp } => self.next_stage(device, task, epoch, stamp),
            SimEvent::Progress { device, task, epoch, stamp } => self.progress(device, task, epoch, stamp),
            SimEvent::HandlerReturns { device } => self.handler_returns(device),
            SimEvent::Measure { device, life } => self.measure(device, life),
            SimEvent::Clerk { device, life } => self.clerk(device, life),
            SimEvent::Client(op) => self.client(op),
            SimEvent::Fault(fault) => self.fault(fault),
        }
    }

    fn is_attempt_asleep(&self, event: &SimEvent) -> bool {
        matches!(event, SimEvent::Stage { device, .. } if self.devices[*device].executor.asleep_since.is_some())
    }

    /// Gives an input to a scheduler and carries out the resulting effects.
    pub(crate) fn feed(&mut self, device: usize, input: SchedulerInput) {
        let now = self.devices[device].clock.read(self.now);
        let names = &self.names;
        let Some(core) = self.devices[device].core.as_mut() else {
            return;
        };
        self.trace.line(self.now, || format!("d{device} < {}", names.input(&input)));
        self.trace.word(device as u64);
        core.handle(now, input);
        self.drain(device);
    }

    /// Lets a running device add a fact of its own to a record.
    pub(crate) fn annotate(&mut self, device: usize, task: TaskId) {
        let now = self.devices[device].clock.read(self.now);
        if let Some(core) = self.devices[device].core.as_mut() {
            core.annotate(now, [(task, rc_scheduler::Fact::Unknown { kind: 128, body: vec![0].into() })]);
            self.drain(device);
        }
    }

    /// Polls a scheduler until it has no more effects.
    pub(crate) fn drain(&mut self, device: usize) {
        let Some(core) = self.devices[device].core.as_mut() else {
            return;
        };
        let mut effects = Vec::new();
        let wake = loop {
            match core.poll() {
                PollOutput::Effect(effect) => effects.push(effect),
                PollOutput::Idle { wake } => break wake,
            }
            if effects.len() > 200_000 {
                self.fail("a_core_comes_to_rest", format!("d{device} has more than 200000 effects after one input"));
                return;
            }
        };
        if self.plan.check_every > 0
            && self.stats.steps.is_multiple_of(self.plan.check_every)
            && let Err(violation) = core.check_invariants()
        {
            let text = format!("d{device}: {violation}");
            self.fail("a_core_agrees_with_itself", text);
            return;
        }
        let life = self.devices[device].life;
        self.devices[device].stepped_at = self.now;
        let mut effects = self.in_some_order(device, effects).into_iter();
        while let Some(effect) = effects.next() {
            if self.is_doomed_now(device) {
                self.devices[device].unfinished = std::iter::once(effect).chain(effects).collect();
                self.meet_doom(device);
                if !self.devices[device].is_awake() || self.devices[device].life != life {
                    return;
                }
                break;
            }
            self.take_effect(device, effect);
            if self.failure.is_some() || self.devices[device].life != life {
                return;
            }
        }
        let mono = wake.map(|wake| self.devices[device].clock.when(wake).max(self.now + 1));
        if mono != self.devices[device].tick_at {
            self.devices[device].tick_at = mono;
            self.devices[device].tick_stamp += 1;
            let stamp = self.devices[device].tick_stamp;
            if let Some(at) = mono {
                let late = self.dice.order.skewed(0, TICK_LATE_MAX);
                self.queue.push(at + late, SimEvent::Tick { device, stamp });
            }
        }
    }

    /// Carries out one effect.
    pub(crate) fn take_effect(&mut self, device: usize, effect: Effect) {
        self.trace.word(crate::digest::effect(&effect));
        let names = &self.names;
        self.trace.line(self.now, || format!("d{device}   > {}", names.effect(&effect)));
        self.devices[device].effects += 1;
        self.carry_out(device, effect);
    }

    /// A random order that a driver may use: effects on the disk, on each peer, on each attempt and on the watchers
    /// keep their order among themselves. Where slots are lent, so do the effects on all attempts.
    fn in_some_order(&mut self, device: usize, effects: Vec<Effect>) -> Vec<Effect> {
        if effects.len() < 2 || self.dice.order.chance(500_000) {
            return effects;
        }
        let mut lanes: Vec<(EffectLane, std::collections::VecDeque<Effect>)> = Vec::new();
        for effect in effects {
            let lane = match lane(&effect) {
                EffectLane::Attempt(_) if self.devices[device].suspends() => EffectLane::AllAttempts,
                lane => lane,
            };
            match lanes.iter_mut().find(|(other, _)| *other == lane) {
                Some((_, queue)) => queue.push_back(effect),
                None => lanes.push((lane, [effect].into())),
            }
        }
        let mut out = Vec::new();
        while !lanes.is_empty() {
            let pick = self.dice.order.index(lanes.len());
            out.extend(lanes[pick].1.pop_front());
            if lanes[pick].1.is_empty() {
                lanes.swap_remove(pick);
            }
        }
        out
    }

    fn flushed(&mut self, device: usize, life: u32) {
        if self.devices[device].life != life || self.devices[device].core.is_none() {
            return;
        }
        if let Some(upto) = self.devices[device].disk.finish() {
            self.feed(device, SchedulerInput::Persisted { upto });
        }
        self.flush(device);
    }

    fn loaded(&mut self, device: usize, life: u32, task: TaskId) {
        if self.devices[device].life == life && self.devices[device].core.is_some() {
            let facts = self.devices[device].disk.facts(task).cloned().collect();
            self.feed(device, SchedulerInput::Loaded { task, facts });
        }
    }

    fn measure(&mut self, device: usize, life: u32) {
        if self.devices[device].life != life || self.devices[device].core.is_none() {
            return;
        }
        let usage = self.dice.exec.between(0, 600_000) as u32;
        self.devices[device].capacity.cpu_usage_ppm = Some(self.devices[device].load.unwrap_or(usage));
        self.queue.push(self.now + 10 * SECOND, SimEvent::Measure { device, life });
        self.tell_capacity(device);
    }

    fn progress(&mut self, device: usize, task: TaskId, epoch: Epoch, stamp: u64) {
        let Some(run) = self.devices[device].executor.runs.get(&(task, epoch)) else { return };
        if run.stamp != stamp || run.stage == AttemptStage::Stopping {
            return;
        }
        if run.stage == AttemptStage::Starting {
            self.queue.push(self.now + TRANSFER_REPORT, SimEvent::Progress { device, task, epoch, stamp });
            let event = AttemptEvent::Progress { percent: None, text: "fetching".to_owned() };
            self.feed(device, SchedulerInput::Attempt { task, epoch, event });
        } else if let Some(every) = self.scripts[run.script].progress_every {
            self.queue.push(self.now + every, SimEvent::Progress { device, task, epoch, stamp });
            let done = (self.now - run.started).saturating_mul(100) / run.length.max(1);
            let event = AttemptEvent::Progress { percent: Some(done.min(100) as u8), text: format!("{done} of 100") };
            self.feed(device, SchedulerInput::Attempt { task, epoch, event });
        }
    }

    fn next_stage(&mut self, device: usize, task: TaskId, epoch: Epoch, stamp: u64) {
        let now = self.now;
        let Some(run) = self.devices[device].executor.runs.get_mut(&(task, epoch)) else {
            return;
        };
        if run.stamp != stamp {
            return;
        }
        if run.stage == AttemptStage::Running && self.scripts[run.script].plot == AttemptPattern::Kills {
            self.taken_down(device, task, epoch);
            return;
        }
        if run.stage == AttemptStage::Running && run.is_waiting {
            self.look_at_subtask(device, task, epoch);
            return;
        }
        let script = run.script;
        let event = match run.stage {
            AttemptStage::Starting => {
                run.stage = AttemptStage::Running;
                run.at = now + run.length;
                let at = run.at;
                if run.side_effects {
                    crate::invariants::the_result_is_what_a_fenced_resource_keeps::write(self, task, epoch);
                }
                self.queue.push(at, SimEvent::Stage { device, task, epoch, stamp });
                if let Some(every) = self.scripts[script].progress_every {
                    self.queue.push(now + every, SimEvent::Progress { device, task, epoch, stamp });
                }
                if let Some(around) = self.scripts[script].cancel_at_end
                    && !self.healed
                {
                    let client = self.dice.clients.index(self.n());
                    let when = (at + around).saturating_sub(20 * MS).max(now);
                    self.queue.push(when, SimEvent::Client(crate::workload::ClientOp::Cancel(task, client)));
                }
                AttemptEvent::Started
            }
            AttemptStage::Running if let Some(delivery) = run.delivery.take() => {
                (run.at, run.is_delivering) = (now + delivery, true);
                self.queue.push(run.at, SimEvent::Stage { device, task, epoch, stamp });
                AttemptEvent::Progress { percent: None, text: "copying".to_owned() }
            }
            AttemptStage::Running => {
                let mut outcome = run.outcome.clone();
                outcome.finished_wall_ms = outcome.started_wall_ms + run.length / MS;
                outcome.run = rc_scheduler::TimeSpan(run.length);
                if self.scripts[run.script].fails_after_suspension && run.suspended_at.is_some() {
                    outcome.error = Some((ErrorClass::Task, "the server has hung up".to_owned()));
                }
                self.note_work(device, task, epoch, None);
                self.devices[device].executor.runs.remove(&(task, epoch));
                AttemptEvent::Ended(outcome)
            }
            AttemptStage::Stopping => {
                let outcome = AttemptOutcome {
                    error: Some((ErrorClass::Preempted, "stopped".to_owned())),
                    run: rc_scheduler::TimeSpan(now - run.started),
                    ..run.outcome.clone()
                };
                self.devices[device].executor.runs.remove(&(task, epoch));
                AttemptEvent::Ended(outcome)
            }
        };
        if let AttemptEvent::Ended(outcome) = &event {
            if self.oracle.copies.contains_key(&(task, epoch)) {
                self.oracle.time_in_copies += outcome.run.0;
            } else {
                self.oracle.time_in_others += outcome.run.0;
            }
            self.cool(device);
            self.abandon_handler(device, script);
        }
        let twice = self.weather.hang && matches!(event, AttemptEvent::Ended(_)) && self.dice.exec.chance(200_000);
        let has_started = event == AttemptEvent::Started;
        self.feed(device, SchedulerInput::Attempt { task, epoch, event });
        if has_started {
            self.measure_cpu_demand(device, task, epoch);
            if self.scripts[script].waits_for.is_some() {
                self.set_waiting(device, task, epoch, true);
            }
        }
        if twice {
            // An executor that reports the end twice, the second time with another outcome.
            let outcome = AttemptOutcome {
                error: None,
                body: b"twice".to_vec().into(),
                started_wall_ms: 0,
                finished_wall_ms: 0,
                run: rc_scheduler::TimeSpan::ZERO,
            };
            self.feed(device, SchedulerInput::Attempt { task, epoch, event: AttemptEvent::Started });
            self.feed(device, SchedulerInput::Attempt { task, epoch, event: AttemptEvent::Ended(outcome) });
        }
        invariants::after_attempt(self, device);
    }
}

/// Effects of the same lane keep their order.
#[derive(Clone, Copy, PartialEq, Eq)]
enum EffectLane {
    Disk,
    Peer(rc_scheduler::DeviceId),
    Attempt(TaskId),
    AllAttempts,
    Gossip,
    Reply(u64),
    Watchers,
}

fn lane(effect: &Effect) -> EffectLane {
    match effect {
        Effect::Persist { .. } | Effect::Load { .. } => EffectLane::Disk,
        Effect::Send { to, .. } => EffectLane::Peer(*to),
        Effect::Gossip(_) => EffectLane::Gossip,
        Effect::Start(start) => EffectLane::Attempt(start.task),
        Effect::Stop { task, .. }
        | Effect::Suspend { task, .. }
        | Effect::Resume { task, .. }
        | Effect::Continue { task, .. } => EffectLane::Attempt(*task),
        Effect::Reply { id, .. } => EffectLane::Reply(*id),
        Effect::Notify(_) => EffectLane::Watchers,
    }
}
