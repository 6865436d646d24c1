//! A simplified simulation without faults and checks, for many devices and tasks: measures costs, distribution and
//! order of work.

mod carry;
mod due;
mod machine;

pub use machine::{GridJob, GridMachine};

use crate::rng::SimRng;
use crate::world::disk::SimDisk;
use due::{DueGridEvent, GridEvent};
use rc_scheduler::{
    Blocked, Capacity, ClockTimes, ClusterMember, DeviceId, DeviceRecord, DurableState, Epoch, Incarnation, Liveness,
    MonoTime, NewTask, PollOutput, Priority, Scheduler, SchedulerConfig, SchedulerEvent, SchedulerInput, TaskId,
    TaskSpec, UserCommand,
};
use std::collections::{BTreeMap, BinaryHeap, VecDeque};
use std::time::{Duration, Instant};

pub use crate::clock::{MS, SECOND, TrueMicros};

const LINK: TrueMicros = MS;
const DISK: TrueMicros = 2 * MS;
/// Time until a stopped attempt ends.
const STOPS: TrueMicros = 10 * MS;
/// Warm types per device: as many as its record lists.
const WARM_MAX: usize = 8;
/// Most tasks in one command.
const SUBMIT_MAX: usize = 10_000;
/// Time until a gossiped record has reached all devices, passed on from device to device.
const GOSSIP: TrueMicros = 50 * MS;
/// Time between the starts of two devices, and the most for all of them.
const COMES_EVERY: TrueMicros = 20 * MS;
const ALL_COME: TrueMicros = 3 * SECOND;
/// Time limit for any condition.
const PATIENCE: TrueMicros = 60 * SECOND;

/// Messages and their bytes on the wire, before encryption.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct TrafficSum {
    pub(crate) messages: u64,
    pub(crate) bytes: u64,
}

/// Messages by purpose.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct TrafficCounts {
    pub(crate) beats: TrafficSum,
    /// Facts, their acknowledgements, progress.
    pub(crate) facts: TrafficSum,
    /// Requests and grants of credits.
    pub(crate) credit: TrafficSum,
    /// Hellos, members, asks and answers, digests, records sent at the start of a session.
    pub(crate) talk: TrafficSum,
    /// Gossiped records, counted per receiver.
    pub(crate) gossip: TrafficSum,
    /// Milliseconds in which a device had anything to handle.
    pub(crate) wakes: u64,
}

/// An attempt.
#[derive(Clone, Debug)]
pub struct GridAttempt {
    /// The task.
    pub task: TaskId,
    /// Its type.
    pub task_type: String,
    /// Its priority.
    pub priority: Priority,
    /// The device.
    pub device: usize,
    /// When it started.
    pub started: TrueMicros,
    /// When it ended; the maximum if it has not.
    pub ended: TrueMicros,
    /// Whether it was stopped.
    pub stopped: bool,
}

/// The devices and all pending events.
pub struct GridCluster {
    /// The time.
    pub now: TrueMicros,
    pub(crate) ended: usize,
    pub(crate) task_micros: TrueMicros,
    cores: Vec<Scheduler>,
    ids: Vec<DeviceId>,
    index: BTreeMap<DeviceId, usize>,
    disks: Vec<SimDisk>,
    machines: Vec<GridMachine>,
    /// Task types recently completed by each device, the latest last.
    warm: Vec<VecDeque<String>>,
    /// Extra duration of an attempt on a device that has not recently run its type.
    pub cold: TrueMicros,
    /// Removes the affinity from gossiped records.
    pub hides_affinity: bool,
    /// Every attempt in order of start.
    pub ran: Vec<GridAttempt>,
    running: BTreeMap<(TaskId, Epoch), (usize, usize)>,
    /// For every ended task, when it was submitted and when its end was reported there.
    pub told: BTreeMap<TaskId, (TrueMicros, TrueMicros)>,
    /// Notices for the operator.
    pub notices: Vec<(TrueMicros, usize, SchedulerEvent)>,
    /// The last wake time of each core, and the stamp of the tick for it.
    ticks: Vec<(Option<MonoTime>, u64)>,
    /// The millisecond in which each device last had anything to handle.
    woken: Vec<u64>,
    gone: Vec<bool>,
    queue: BinaryHeap<DueGridEvent>,
    next: u64,
    count: TrafficCounts,
    open: BTreeMap<TaskId, (usize, TrueMicros)>,
    submitting: usize,
    rng: SimRng,
}

impl GridCluster {
    /// A number of devices that are not linked. The last one is new; the others know each other.
    pub(crate) fn new(devices: usize) -> Self {
        let mut rng = SimRng::new(17);
        Self::with_members((0..devices).map(|device| GridMachine::any(device, &mut rng)).collect(), devices - 1)
    }

    /// These devices, which know each other but are not linked.
    pub fn of(machines: Vec<GridMachine>) -> Self {
        let members = machines.len();
        Self::with_members(machines, members)
    }

    fn with_members(machines: Vec<GridMachine>, members: usize) -> Self {
        let mut rng = SimRng::new(7);
        let devices = machines.len();
        let ids: Vec<DeviceId> = (0..devices).map(|_| DeviceId(rng.bytes())).collect();
        let member = |device: &DeviceId| ClusterMember {
            device: *device,
            version: 0,
            hosts_replicas: true,
            retired: false,
            revoked: false,
        };
        let members: Vec<_> = ids.iter().take(members).map(member).collect();
        let mut grid = Self {
            now: SECOND,
            ended: 0,
            task_micros: 0,
            cores: Vec::with_capacity(devices),
            index: ids.iter().enumerate().map(|(index, id)| (*id, index)).collect(),
            disks: vec![SimDisk::default(); devices],
            warm: vec![VecDeque::new(); devices],
            cold: 0,
            hides_affinity: false,
            ran: Vec::new(),
            running: BTreeMap::new(),
            told: BTreeMap::new(),
            notices: Vec::new(),
            machines,
            ticks: vec![(None, 0); devices],
            woken: vec![0; devices],
            gone: vec![false; devices],
            queue: BinaryHeap::new(),
            next: 0,
            count: TrafficCounts::default(),
            open: BTreeMap::new(),
            submitting: 0,
            rng,
            ids,
        };
        for device in 0..devices {
            let durable = DurableState {
                incarnation: Incarnation { boots: 1, wakes: 0 },
                members: members.clone(),
                ..DurableState::default()
            };
            let core = Scheduler::restore(
                grid.ids[device],
                SchedulerConfig::default(),
                grid.rng.bytes(),
                durable,
                grid.clock(),
            );
            grid.cores.push(core.expect("a life with a number"));
            grid.cores[device].recognise_bulk_commands_with(crate::workload::is_bulk_command);
            grid.drain(device);
            grid.tell_capacity(device);
        }
        grid
    }

    /// Links a device with all earlier ones.
    pub(crate) fn come(&mut self, device: usize) {
        for peer in 0..device {
            self.put(0, device, GridEvent::Up(peer));
            self.put(0, peer, GridEvent::Up(device));
        }
        self.run_to(self.now + COMES_EVERY.min(ALL_COME / self.cores.len() as u64));
    }

    /// Whether every device hears all others, has their records and may act.
    pub(crate) fn is_whole(&self) -> bool {
        let others = self.cores.len() - 1;
        self.cores.iter().all(|core| {
            let view = core.view();
            let known =
                |peer: &rc_scheduler::PeerSnapshot<'_>| peer.liveness == Liveness::Online && peer.record.is_some();
            view.is_synced() && view.peers().filter(known).count() == others
        })
    }

    /// Connects all devices and lets them settle.
    ///
    /// # Errors
    /// The devices did not find each other.
    pub fn meet(&mut self) -> Result<(), String> {
        (0..self.cores.len()).for_each(|device| self.come(device));
        self.until("all devices know each other", Self::is_whole)?;
        self.run_to(self.now + 3 * SECOND);
        Ok(())
    }

    /// Submits a task at a device.
    pub(crate) fn submit(&mut self, device: usize) {
        self.submitting = device;
        let now = self.clock();
        self.cores[device].handle(now, submission());
        self.drain(device);
    }

    /// Submits these tasks at a device at once.
    pub fn submit_all(&mut self, device: usize, jobs: &[GridJob]) {
        self.submitting = device;
        for jobs in jobs.chunks(SUBMIT_MAX) {
            let tasks = jobs.iter().map(GridJob::task).collect();
            self.feed(device, SchedulerInput::Command { id: 1, command: UserCommand::Submit { tasks, disks: None } });
        }
    }

    /// Resets all counts. No task may be in progress.
    pub fn forget_what_was(&mut self) {
        self.ended = 0;
        self.ran.clear();
        self.told.clear();
        self.notices.clear();
    }

    /// The number of notices whose event name starts with `name`.
    #[must_use]
    pub fn count_of_notices(&self, name: &str) -> usize {
        self.notices.iter().filter(|(.., event)| format!("{event:?}").starts_with(name)).count()
    }

    /// Changes a device's capacity.
    pub fn change(&mut self, device: usize, change: impl FnOnce(&mut Capacity)) {
        change(&mut self.machines[device].capacity);
        self.tell_capacity(device);
    }

    /// Reports how much of a device's CPU its own attempts use, parts per million.
    pub fn measure_own_usage(&mut self, device: usize, cpu_ppm: u32) {
        self.feed(device, SchedulerInput::OwnUsage { cpu_ppm });
    }

    fn tell_capacity(&mut self, device: usize) {
        let capacity = Box::new(self.machines[device].capacity.clone());
        self.feed(device, SchedulerInput::Capacity(capacity));
    }

    /// Runs until this many tasks have ended in total.
    ///
    /// # Errors
    /// They have not ended by then.
    pub fn until_ended(&mut self, tasks: usize, by: TrueMicros) -> Result<(), String> {
        while self.ended < tasks {
            if self.now > by {
                return Err(format!("{} of {tasks} tasks have ended after {} s", self.ended, by / SECOND));
            }
            self.run_to(self.now + 10 * MS);
        }
        Ok(())
    }

    /// Measures the CPU time to accept and place a task, repeatedly on a copy of one core. Network and disk are
    /// not included.
    pub(crate) fn time_submits(&self, times: usize) -> Vec<Duration> {
        let (mut core, now) = (self.cores[0].clone(), self.clock());
        let mut took = Vec::new();
        for _ in 0..times {
            let begun = Instant::now();
            core.handle(now, submission());
            took.push(begun.elapsed());
            while let PollOutput::Effect(_) = core.poll() {}
        }
        took
    }

    /// Pauses a device.
    pub(crate) fn pause(&mut self, device: usize) {
        self.machines[device].capacity.blocked.insert(Blocked::Paused);
        self.tell_capacity(device);
    }

    pub(crate) fn know_paused(&self, device: usize) -> bool {
        self.all_but(device, |peer| peer.record.is_some_and(|record| !record.capacity.blocked.is_empty()))
    }

    /// Cuts a device off silently: no link reports it.
    pub(crate) fn vanish(&mut self, device: usize) {
        self.gone[device] = true;
    }

    pub(crate) fn know_gone(&self, device: usize) -> bool {
        let synced = |core: &Scheduler| core.view().is_synced();
        self.all_but(device, |peer| peer.liveness == Liveness::Offline)
            && self.cores.iter().zip(&self.gone).all(|(core, gone)| *gone || synced(core))
    }

    fn all_but(&self, device: usize, holds: impl Fn(&rc_scheduler::PeerSnapshot<'_>) -> bool) -> bool {
        let id = self.ids[device];
        let others = (0..self.cores.len()).filter(|other| *other != device && !self.gone[*other]);
        others.into_iter().all(|other| self.cores[other].view().peers().any(|peer| peer.device == id && holds(&peer)))
    }

    /// The current records of all devices.
    pub(crate) fn records(&self) -> Vec<DeviceRecord> {
        let told = |core: &Scheduler| {
            let mut record = core.view().own().clone();
            record.capacity.blocked.clear();
            record
        };
        self.cores.iter().map(told).collect()
    }

    /// Returns and resets the message counts.
    pub(crate) fn take(&mut self) -> TrafficCounts {
        std::mem::take(&mut self.count)
    }

    /// Runs until a condition holds, checked every 10 ms; returns how long that took.
    pub(crate) fn until(&mut self, what: &str, holds: impl Fn(&Self) -> bool) -> Result<TrueMicros, String> {
        let begun = self.now;
        while !holds(self) {
            if self.now - begun > PATIENCE {
                return Err(format!(
                    "{} devices: not reached within {} s: {what}",
                    self.cores.len(),
                    PATIENCE / SECOND
                ));
            }
            self.run_to(self.now + 10 * MS);
        }
        Ok(self.now - begun)
    }

    /// Runs until this time.
    pub fn run_to(&mut self, until: TrueMicros) {
        while self.queue.peek().is_some_and(|due| due.at <= until)
            && let Some(due) = self.queue.pop()
        {
            self.now = due.at;
            if !self.gone[due.device] {
                self.happen(due.device, due.happens);
            }
        }
        self.now = until;
    }

    fn clock(&self) -> ClockTimes {
        ClockTimes { mono: MonoTime(self.now), wall_ms: 1_700_000_000_000 + self.now / MS }
    }

    fn put(&mut self, after: TrueMicros, device: usize, happens: GridEvent) {
        self.next += 1;
        self.queue.push(DueGridEvent { at: self.now + after, number: self.next, device, happens });
    }

    fn feed(&mut self, device: usize, input: SchedulerInput) {
        self.count.wakes += u64::from(std::mem::replace(&mut self.woken[device], self.now / MS) != self.now / MS);
        let now = self.clock();
        self.cores[device].handle(now, input);
        self.drain(device);
    }

    fn drain(&mut self, device: usize) {
        loop {
            match self.cores[device].poll() {
                PollOutput::Effect(effect) => self.carry_out(device, effect),
                PollOutput::Idle { wake } => {
                    if self.ticks[device].0 != wake {
                        let stamp = self.next + 1;
                        self.ticks[device] = (wake, stamp);
                        if let Some(wake) = wake {
                            let after = wake.0.saturating_sub(self.now);
                            self.put(after, device, GridEvent::Tick(stamp));
                        }
                    }
                    return;
                }
            }
        }
    }
}

fn submission() -> SchedulerInput {
    let spec = TaskSpec { task_type: "echo".to_owned(), ..TaskSpec::idempotent() };
    let tasks = Vec::from([NewTask::new(spec, b"{\"message\":\"hi\"}".to_vec().into())]);
    SchedulerInput::Command { id: 1, command: UserCommand::Submit { tasks, disks: None } }
}
