//! Runs real scheduler cores as a small cluster in virtual time. Messages and disk writes take one millisecond;
//! attempts take their estimated time.

use rc_node_model::forecast::{EstimateBasis, ForecastError, WORK_TIME_MAX};
use rc_node_model::reasons::{CodedReason, ReasonKind};
use rc_scheduler::{
    AttemptEvent, AttemptOutcome, Bytes, Capacity, ClockTimes, ClusterMember, CommandRefusal, CommandReply, DeviceId,
    DeviceWait, DiskEntry, DurableState, Effect, Epoch, ErrorClass, Fact, FactKey, Incarnation, MonoTime, NewTask,
    PollOutput, Reason, Scheduler, SchedulerConfig, SchedulerInput, TaskId, TimeSpan, UserCommand,
};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::time::Instant;

/// Duration of a message or a disk write.
const HOP: TimeSpan = TimeSpan::from_ms(1);
/// Time that the devices get to connect before the first task is submitted.
const WARM_UP: TimeSpan = TimeSpan::from_secs(5);
/// How much earlier than other tasks those that already run are submitted, so that they start first.
const HEAD_START: TimeSpan = TimeSpan::from_secs(2);
/// If no task starts or ends for this long and none is still to come, the remaining tasks cannot run.
const QUIET_MAX: TimeSpan = TimeSpan::from_secs(60);
/// Events between two checks of the real time spent.
const EVENTS_PER_CHECK: u64 = 4_096;

/// A simulated device.
#[derive(Debug, Clone)]
pub(super) struct ForecastMachine {
    pub(super) id: DeviceId,
    pub(super) capacity: Capacity,
    pub(super) like: Option<DeviceId>,
}

/// A task to submit.
#[derive(Debug, Clone)]
pub(super) struct TaskArrival {
    pub(super) task: NewTask,
    /// Time of submission after the start.
    pub(super) at: TimeSpan,
    pub(super) acceptor: DeviceId,
    /// Whether it already runs and continues.
    pub(super) is_running: bool,
    /// How long it has already run.
    pub(super) ran: TimeSpan,
    /// In a replay, the device it ran on and how long it took.
    pub(super) own: Option<(DeviceId, TimeSpan)>,
    /// Indices of arrivals that must end before this one is submitted.
    pub(super) after: Vec<usize>,
}

/// The fate of an arrival.
#[derive(Debug, Clone, Default)]
pub(super) struct TaskPrediction {
    /// The device, and the start and end of the run in milliseconds after the start.
    pub(super) runs: Option<(DeviceId, u64, u64)>,
    pub(super) misfit: Option<String>,
    pub(super) cause: Option<CodedReason>,
}

enum ForecastEvent {
    Input(Box<SchedulerInput>),
    /// The end of an attempt, unless it was stopped or suspended since.
    End(TaskId, Epoch),
    Wake,
}

#[derive(Clone, Copy, PartialEq)]
enum AttemptClock {
    Running { ends_at: MonoTime },
    Suspended { left: TimeSpan },
}

struct ForecastDevice {
    core: Scheduler,
    capacity: Capacity,
    disk: BTreeMap<TaskId, BTreeMap<FactKey, Fact>>,
    running: BTreeMap<(TaskId, Epoch), AttemptClock>,
    /// When its scheduler wants to be called next.
    wake: Option<MonoTime>,
}

/// The simulated devices and the queue of future events.
pub(super) struct ForecastCluster {
    devices: BTreeMap<DeviceId, ForecastDevice>,
    queue: BinaryHeap<Reverse<(MonoTime, u64, DeviceId, usize)>>,
    events: BTreeMap<usize, ForecastEvent>,
    sequence: u64,
    now: MonoTime,
    begin: MonoTime,
    wall_ms: u64,
    /// The index of each task's arrival.
    tasks: BTreeMap<TaskId, usize>,
    predictions: Vec<TaskPrediction>,
    /// Number of dependencies that have not ended, by arrival.
    open_dependencies: Vec<usize>,
    /// The arrivals that wait for each arrival.
    dependents: BTreeMap<usize, Vec<usize>>,
    /// When a task last started or ended.
    last_change: MonoTime,
    open: usize,
}

/// Gives the running time of an arrival on a device.
type RunTimeEstimator<'a> = &'a dyn Fn(&TaskArrival, DeviceId) -> (TimeSpan, EstimateBasis);

impl ForecastCluster {
    /// Starts the schedulers at this wall-clock time and connects them.
    pub(super) fn start(machines: &[ForecastMachine], wall_ms: u64) -> Result<Self, ForecastError> {
        let start = MonoTime(1_000_000);
        let begin = start + WARM_UP;
        let mut this = Self {
            devices: BTreeMap::new(),
            queue: BinaryHeap::new(),
            events: BTreeMap::new(),
            sequence: 0,
            now: start,
            begin,
            wall_ms: wall_ms.saturating_sub(WARM_UP.as_ms()),
            tasks: BTreeMap::new(),
            predictions: Vec::new(),
            open_dependencies: Vec::new(),
            dependents: BTreeMap::new(),
            last_change: begin,
            open: 0,
        };

        let members: Vec<_> = machines
            .iter()
            .map(|machine| ClusterMember {
                device: machine.id,
                version: 0,
                hosts_replicas: true,
                retired: false,
                revoked: false,
            })
            .collect();

        for machine in machines {
            let incarnation = Incarnation { boots: 1, wakes: 0 };
            let durable =
                DurableState { incarnation, members: members.clone(), series: Some(1), ..DurableState::default() };
            let mut seed = [0; 32];
            seed[..16].copy_from_slice(&machine.id.0);

            let core = Scheduler::restore(machine.id, SchedulerConfig::default(), seed, durable, this.at(start))
                .map_err(|error| ForecastError::Broken(error.to_string()))?;
            let mut capacity = machine.capacity.clone();
            // Nobody knows whether the imagined commands compute.
            capacity.notes.remove(rc_scheduler::CPU_WATCH_NOTE);

            let device = ForecastDevice {
                core,
                capacity: capacity.clone(),
                disk: BTreeMap::new(),
                running: BTreeMap::new(),
                wake: None,
            };

            this.devices.insert(machine.id, device);
            this.push(
                start,
                machine.id,
                ForecastEvent::Input(Box::new(SchedulerInput::Capacity(Box::new(capacity.clone())))),
            );

            let mut free = capacity.clone();
            let mut ends: Vec<_> = capacity.blocked_until_wall_ms.iter().map(|(by, until)| (*until, *by)).collect();
            ends.sort_unstable();
            for (until, by) in ends {
                // Other reasons for blocking the device may remain.
                free.blocked.remove(&by);
                let at = begin + TimeSpan::from_ms(until.saturating_sub(wall_ms));
                this.push(
                    at,
                    machine.id,
                    ForecastEvent::Input(Box::new(SchedulerInput::Capacity(Box::new(free.clone())))),
                );
            }

            for other in machines.iter().filter(|other| other.id != machine.id) {
                this.push(start + HOP, machine.id, ForecastEvent::Input(Box::new(SchedulerInput::PeerUp(other.id))));
            }
        }
        Ok(this)
    }

    /// Submits the tasks and runs the simulation until all have ended or no more can run.
    pub(super) fn play(
        &mut self,
        arrivals: &[TaskArrival],
        run: RunTimeEstimator<'_>,
    ) -> Result<Vec<TaskPrediction>, ForecastError> {
        self.predictions = vec![TaskPrediction::default(); arrivals.len()];
        self.open = arrivals.len();
        self.open_dependencies = arrivals.iter().map(|arrival| arrival.after.len()).collect();
        self.dependents.clear();

        let mut last = self.begin;
        for (index, arrival) in arrivals.iter().enumerate() {
            // Tasks that already run are submitted first; the others keep their order.
            let head = if arrival.is_running { TimeSpan(self.begin.0 - HEAD_START.0) } else { TimeSpan(self.begin.0) };
            let at = MonoTime(head.0 + arrival.at.0 + index as u64);
            last = last.max(at);
            for dep in &arrival.after {
                self.dependents.entry(*dep).or_default().push(index);
            }
            if arrival.after.is_empty() {
                self.submit(index, arrival, at);
            }
        }

        for device in self.devices.values() {
            let until = device.capacity.blocked_until_wall_ms.values().max();
            let ms = until.map_or(0, |until| until.saturating_sub(self.wall_ms));
            last = last.max(self.begin + TimeSpan::from_ms(ms));
        }

        let began = Instant::now();
        let ids: Vec<_> = self.devices.keys().copied().collect();
        for id in ids {
            self.drain(id, arrivals, run);
        }

        let mut steps = 0_u64;
        while let Some(Reverse((at, _, device, slot))) = self.queue.pop() {
            steps += 1;
            if steps.is_multiple_of(EVENTS_PER_CHECK) && began.elapsed() > WORK_TIME_MAX {
                return Err(ForecastError::TooLong);
            }

            let busy = self.devices.values().any(|device| !device.running.is_empty());
            if self.open == 0 || (!busy && at > last.max(self.last_change) + QUIET_MAX) {
                break;
            }

            self.now = at;
            if let Some(event) = self.events.remove(&slot) {
                self.handle(device, event, arrivals, run);
            }
        }

        self.explain_misfits();
        Ok(std::mem::take(&mut self.predictions))
    }

    fn at(&self, mono: MonoTime) -> ClockTimes {
        ClockTimes { mono, wall_ms: self.wall_ms + mono.0 / 1_000 }
    }

    fn push(&mut self, at: MonoTime, device: DeviceId, event: ForecastEvent) {
        self.sequence += 1;
        let slot = self.sequence as usize;
        self.events.insert(slot, event);
        self.queue.push(Reverse((at, self.sequence, device, slot)));
    }

    /// Submits an arrival.
    fn submit(&mut self, index: usize, arrival: &TaskArrival, at: MonoTime) {
        let command = UserCommand::Submit { tasks: vec![arrival.task.clone()], disks: Some(1) };
        let input = SchedulerInput::Command { id: index as u64 + 1, command };
        self.push(at, arrival.acceptor, ForecastEvent::Input(Box::new(input)));
    }

    /// Submits the arrivals whose last dependency has ended.
    fn release(&mut self, ended: usize, arrivals: &[TaskArrival]) {
        for index in self.dependents.remove(&ended).unwrap_or_default() {
            self.open_dependencies[index] -= 1;
            if self.open_dependencies[index] == 0 {
                let due = MonoTime(self.begin.0 + arrivals[index].at.0);
                self.submit(index, &arrivals[index], due.max(self.now + HOP));
            }
        }
    }

    fn handle(&mut self, id: DeviceId, event: ForecastEvent, arrivals: &[TaskArrival], run: RunTimeEstimator<'_>) {
        let input = match event {
            ForecastEvent::Wake => match self.devices.get_mut(&id) {
                Some(device) if device.wake.is_some_and(|wake| wake <= self.now) => {
                    device.wake = None;
                    SchedulerInput::Tick
                }
                // The scheduler has changed its wake-up time since.
                _ => return,
            },
            ForecastEvent::Input(input) => *input,
            ForecastEvent::End(task, epoch) => {
                let Some(device) = self.devices.get_mut(&id) else { return };
                if device.running.get(&(task, epoch)) != Some(&AttemptClock::Running { ends_at: self.now }) {
                    return;
                }

                device.running.remove(&(task, epoch));
                self.last_change = self.now;
                self.open = self.open.saturating_sub(1);
                let prediction = self.tasks.get(&task).and_then(|index| self.predictions.get_mut(*index));
                let begin = prediction
                    .as_ref()
                    .and_then(|prediction| prediction.runs)
                    .map_or(self.now, |(_, from, _)| MonoTime(self.begin.0 + from * 1_000));
                if let Some((_, _, until)) = prediction.and_then(|prediction| prediction.runs.as_mut()) {
                    *until = self.now.0.saturating_sub(self.begin.0) / 1_000;
                }

                if let Some(index) = self.tasks.get(&task).copied() {
                    self.release(index, arrivals);
                }

                let ended = ended(None, self.now.since(begin));
                SchedulerInput::Attempt { task, epoch, event: AttemptEvent::Ended(ended) }
            }
        };

        let now = self.at(self.now);
        if let Some(device) = self.devices.get_mut(&id) {
            device.core.handle(now, input);
        }

        self.drain(id, arrivals, run);
    }

    fn drain(&mut self, id: DeviceId, arrivals: &[TaskArrival], run: RunTimeEstimator<'_>) {
        loop {
            let Some(device) = self.devices.get_mut(&id) else { return };
            match device.core.poll() {
                PollOutput::Effect(effect) => self.apply(id, effect, arrivals, run),
                PollOutput::Idle { wake } => {
                    let wake = wake.map(|wake| wake.max(self.now));
                    if wake != device.wake {
                        device.wake = wake;
                        wake.into_iter().for_each(|wake| self.push(wake, id, ForecastEvent::Wake));
                    }
                    return;
                }
            }
        }
    }

    fn apply(&mut self, id: DeviceId, effect: Effect, arrivals: &[TaskArrival], run: RunTimeEstimator<'_>) {
        let soon = self.now + HOP;
        match effect {
            Effect::Persist { upto, entries } => {
                let Some(device) = self.devices.get_mut(&id) else { return };
                entries.into_iter().for_each(|entry| device.store(entry));
                self.push(soon, id, ForecastEvent::Input(Box::new(SchedulerInput::Persisted { upto })));
            }
            Effect::Load { task } => {
                let facts = self.devices.get(&id).and_then(|device| device.disk.get(&task));
                let facts = facts.map_or_else(Vec::new, |facts| facts.values().cloned().collect());
                self.push(soon, id, ForecastEvent::Input(Box::new(SchedulerInput::Loaded { task, facts })));
            }
            Effect::Send { to, message } if self.devices.contains_key(&to) => {
                self.push(soon, to, ForecastEvent::Input(Box::new(SchedulerInput::Message { from: id, message })));
            }
            Effect::Gossip(record) => {
                let others: Vec<_> = self.devices.keys().copied().filter(|other| *other != id).collect();
                for other in others {
                    self.push(soon, other, ForecastEvent::Input(Box::new(SchedulerInput::Device(record.clone()))));
                }
            }
            Effect::Start(start) => {
                let task = start.task;
                let epoch = start.epoch;
                let index = self.tasks.get(&task).copied().or_else(|| index_of(&start.payload, arrivals));
                let Some(index) = index else { return };
                self.tasks.insert(task, index);

                let (length, _) = run(&arrivals[index], id);
                let from = self.now.0.saturating_sub(self.begin.0) / 1_000;
                self.predictions[index].runs = Some((id, from, from));
                self.last_change = self.now;

                let started = SchedulerInput::Attempt { task, epoch, event: AttemptEvent::Started };
                self.push(self.now, id, ForecastEvent::Input(Box::new(started)));
                self.run_for(TimeSpan(length.0.max(1)), id, task, epoch);
            }
            Effect::Stop { task, epoch, .. } => {
                let stopped = self.devices.get_mut(&id).and_then(|device| device.running.remove(&(task, epoch)));
                if stopped.is_some() {
                    let ended = ended(Some(ErrorClass::Preempted), TimeSpan(0));
                    let input = SchedulerInput::Attempt { task, epoch, event: AttemptEvent::Ended(ended) };
                    self.push(soon, id, ForecastEvent::Input(Box::new(input)));
                }
            }
            Effect::Reply { id: command, reply: CommandReply::Accepted { tasks, .. } } => {
                if let Some(task) = tasks.first() {
                    self.tasks.insert(*task, command as usize - 1);
                }
            }
            Effect::Reply { id: command, reply: CommandReply::Refused(refusal) } => {
                self.predictions[command as usize - 1].misfit = Some(refusal_text(&refusal));
                self.open = self.open.saturating_sub(1);
            }
            Effect::Suspend { task, epoch } | Effect::Resume { task, epoch } => self.switch_clock(id, task, epoch),
            // No simulated device is ever isolated.
            Effect::Continue { .. } => {}
            Effect::Send { .. } | Effect::Reply { .. } | Effect::Notify(_) => {}
        }
    }

    fn run_for(&mut self, length: TimeSpan, id: DeviceId, task: TaskId, epoch: Epoch) {
        let Some(device) = self.devices.get_mut(&id) else { return };
        let ends_at = self.now + length;
        device.running.insert((task, epoch), AttemptClock::Running { ends_at });
        self.push(ends_at, id, ForecastEvent::End(task, epoch));
    }

    /// Suspends a running attempt, or resumes a suspended one.
    fn switch_clock(&mut self, id: DeviceId, task: TaskId, epoch: Epoch) {
        let Some(device) = self.devices.get_mut(&id) else { return };
        let Some(clock) = device.running.get_mut(&(task, epoch)) else { return };
        match *clock {
            AttemptClock::Running { ends_at } => *clock = AttemptClock::Suspended { left: ends_at.since(self.now) },
            AttemptClock::Suspended { left } => self.run_for(left, id, task, epoch),
        }
    }

    /// Finds out why the remaining tasks did not start.
    fn explain_misfits(&mut self) {
        for (task, index) in &self.tasks {
            let prediction = &mut self.predictions[*index];
            if prediction.runs.is_none() && self.open_dependencies[*index] == 0 {
                let replica = self.devices.values().find(|device| device.core.view().record(*task).is_some());
                let why = replica.and_then(|device| device.core.view().waiting_reason(*task));
                prediction.cause = match replica.filter(|_| why.is_some()) {
                    Some(device) => device.why_no_device(*task),
                    None => Some(ReasonKind::NoDevice.into()),
                };
                prediction.misfit = Some(why.map_or_else(|| "no device fits".to_owned(), |(_, why)| why));
            }
        }
        for prediction in
            self.predictions.iter_mut().filter(|prediction| prediction.runs.is_none() && prediction.misfit.is_none())
        {
            prediction.misfit = Some("no device accepted it".to_owned());
        }
    }
}

impl ForecastDevice {
    /// Why no device takes a task; `None` while it waits for other tasks.
    fn why_no_device(&self, task: TaskId) -> Option<CodedReason> {
        let view = self.core.view();
        view.waiting_reason(task).filter(|(reason, _)| *reason != Reason::WaitingDependency)?;
        let rows = view.rows(task, view.spec(task)?, view.record(task)?);
        let fit = || rows.iter().filter(|row| row.unmet.is_empty());
        let free = fit().filter(|row| row.active_tasks < row.max_concurrent_tasks).count();
        Some(CodedReason::closest_device(&rows).unwrap_or_else(|| DeviceWait::of(fit().count(), free).into()))
    }

    fn store(&mut self, entry: DiskEntry) {
        match entry {
            DiskEntry::Fact(task, fact) | DiskEntry::Ended(task, fact, _) => {
                self.disk.entry(task).or_default().insert(fact.key(), fact);
            }
            DiskEntry::Forget(task, key) => drop(self.disk.get_mut(&task).and_then(|facts| facts.remove(&key))),
            DiskEntry::Drop(task) | DiskEntry::Purge(task, _) => drop(self.disk.remove(&task)),
            DiskEntry::PurgedNumbers(..) | DiskEntry::Clock { .. } | DiskEntry::Member(_) => {}
        }
    }
}

fn refusal_text(refusal: &CommandRefusal) -> String {
    match refusal {
        CommandRefusal::Spec { error, .. } => error.to_string(),
        CommandRefusal::QueueFull { limit } => {
            format!("the accepting device already has {limit} open tasks, its limit")
        }
        CommandRefusal::Storage
        | CommandRefusal::MayNotSubmit
        | CommandRefusal::NotFailed { .. }
        | CommandRefusal::KeyConflict { .. } => "the accepting device refused it".to_owned(),
    }
}

/// Finds an arrival by its payload, because a task may start before its submission is answered.
fn index_of(payload: &Bytes, arrivals: &[TaskArrival]) -> Option<usize> {
    arrivals.iter().position(|arrival| arrival.task.payload == *payload)
}

fn ended(error: Option<ErrorClass>, run: TimeSpan) -> AttemptOutcome {
    AttemptOutcome {
        error: error.map(|class| (class, String::new())),
        body: Bytes::default(),
        started_wall_ms: 0,
        finished_wall_ms: 0,
        run,
    }
}
