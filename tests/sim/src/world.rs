//! Simulates the devices, the network between them and the clients, with one queue of events. One thread, virtual time,
//! and no randomness except that of the seed.

mod clients;
mod device;
pub(crate) mod disk;
mod dispatch;
mod effects;
mod event;
mod executor;
mod faults;
mod heat;
mod laid_open;
mod life;
mod network;
mod schedule;
mod statements;
mod transport;

pub use device::{Device, Doom};
pub use disk::Disk;
pub use event::{Event, Queue};
pub use executor::{Executor, Run, Stage};
pub use heat::Heat;
pub use network::Network;
pub use schedule::Clerk;
pub(crate) use schedule::LOG;
pub use statements::Certified;
pub(crate) use statements::MEMBERS;

use crate::class::Class;
use crate::clock::{Clock, MS, Micros, SECOND};
use crate::fault::{self, CALM_BEFORE, Fault};
use crate::names::Names;
use crate::oracle::Oracle;
use crate::plan::Plan;
use crate::rng::Rng;
use crate::trace::{Detail, Trace};
use crate::workload::{self, Op, Script};
use clients::Pending;
use rc_scheduler::{Capacity, Config, DeviceId, Member, Span};
use std::collections::BTreeMap;

/// A promise that was broken.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Failure {
    /// The invariant's name.
    pub invariant: &'static str,
    /// A description of what was observed.
    pub text: String,
}

/// Counters for statistics and budgets.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Stats {
    /// Number of processed events.
    pub steps: u64,
    /// Frames sent.
    pub frames: u64,
    /// Their approximate size in bytes.
    pub bytes: u64,
    /// Gossiped records.
    pub gossip: u64,
    /// Leases written.
    pub leases: u64,
    /// Leases of copies, also counted in `leases`.
    pub copies: u64,
    /// Leases given back by overloaded devices.
    pub moved: u64,
    /// Settlements written.
    pub settlements: u64,
    /// Attempts started.
    pub starts: u64,
    /// Journal entries given to disks.
    pub entries: u64,
    /// Persist effects.
    pub persists: u64,
    /// Attempts started while an orphaned one of the same task, left behind by a killed daemon, was still running.
    pub beside_orphans: u64,
}

/// A random stream for each part of the world.
pub(crate) struct Dice {
    pub(crate) net: Rng,
    pub(crate) disk: Rng,
    pub(crate) exec: Rng,
    pub(crate) order: Rng,
    pub(crate) clients: Rng,
}

/// Faults that affect all devices at the moment.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Weather {
    pub(crate) frame_loss: u32,
    pub(crate) gossip_loss: u32,
    pub(crate) gossip_late: bool,
    pub(crate) hang: bool,
    pub(crate) stale_frames: bool,
    /// Schedulers are not told that a link is down.
    pub(crate) no_down: bool,
}

/// The state of a run.
pub struct World {
    /// The plan of the run.
    pub plan: Plan,
    /// True virtual time; the devices' clocks may differ from it.
    pub now: Micros,
    /// The devices.
    pub devices: Vec<Device>,
    /// The network.
    pub net: Network,
    /// The scripts.
    pub scripts: Vec<Script>,
    /// The task of each script, once one is known.
    pub tasks: BTreeMap<usize, rc_scheduler::TaskId>,
    /// Names for people.
    pub names: Names,
    /// Records for the invariants.
    pub oracle: Oracle,
    /// The recorded events.
    pub trace: Trace,
    /// Statistics.
    pub stats: Stats,
    /// The first promise broken.
    pub failure: Option<Failure>,
    /// Devices that have left the cluster for good.
    pub left: Vec<bool>,
    /// Devices whose disk has lost writes that it had acknowledged. Their own statements may be outdated for ever.
    pub forgetful: Vec<bool>,
    /// A device and another host with the same key.
    pub duplicates: Option<(usize, usize)>,
    /// Devices that run a later version of the protocol than the others.
    pub newer: Vec<bool>,
    /// Messages are encoded and decoded as on the wire.
    pub wire: bool,
    /// All faults are repaired and no more will come.
    pub healed: bool,
    /// Number of faults so far.
    pub faults: u64,
    /// Number of times that a device was paused, reclaimed or overloaded.
    pub pauses: u32,
    /// Virtual time by which the end of every accepted task must have been reported.
    pub told_by: Option<Micros>,
    /// The order in which a waking device processes its sources (see [`Event::meant_for`]); `None`: a random order.
    pub wake_order: Option<Vec<usize>>,
    pub(crate) queue: Queue,
    pub(crate) dice: Dice,
    pub(crate) weather: Weather,
    /// Number of hellos in each direction during the given second.
    pub(crate) hellos: BTreeMap<(usize, usize), (Micros, u32)>,
    pub(crate) pending: BTreeMap<u64, Pending>,
    /// For submits that were not answered: the earlier tasks of the same command that a script depends on.
    pub(crate) after_new: BTreeMap<usize, Vec<u32>>,
    pub(crate) next_command: u64,
    pub(crate) next_stamp: u64,
    /// The status that clients last read of each task at each device.
    pub reads: BTreeMap<(rc_scheduler::TaskId, usize), rc_scheduler::Status>,
    /// The knowledge at the time when a client asked about a batch, by command.
    pub(crate) batch_asks: BTreeMap<u64, crate::invariants::batch_reports_are_true::Asked>,
    /// The last report of each batch, by its first script, from each device, if all members were known.
    pub batch_reads: BTreeMap<(usize, usize), Vec<Option<rc_scheduler::Status>>>,
    /// Each device's memory of the schedule.
    pub clerks: Vec<Clerk>,
    /// For each device, whether it runs a version that stores schedules and submits nothing.
    pub older: Vec<bool>,
    /// The membership of a certified cluster.
    pub certified: Certified,
}

impl World {
    /// The world of a plan at its beginning, with no process running yet.
    #[must_use]
    pub fn new(plan: Plan, detail: Detail, filter: Option<String>) -> Self {
        let mut rng = Rng::new(plan.seed);
        let n = plan.devices.unwrap_or_else(|| match plan.class {
            Class::None => rng.between(1, 6) as usize,
            Class::DiskDeath | Class::Bridge | Class::Leave | Class::Rollback => rng.between(3, 6) as usize,
            Class::JoinDeath | Class::Ring | Class::SplitRestart => rng.between(4, 8) as usize,
            Class::DuplicateIdentity => rng.between(2, 5) as usize + 1,
            Class::Revoke | Class::Theft => rng.between(4, 6) as usize + 1,
            _ => rng.between(2, 6) as usize,
        });
        // So that some have nothing to do with each other.
        let n = if plan.large && plan.devices.is_none() { n + 4 } else { n };
        let end = CALM_BEFORE + plan.seconds * SECOND;
        let tasks = plan.tasks.unwrap_or_else(|| rng.skewed(3, 40) as usize);
        let ids: Vec<DeviceId> = (0..n).map(|_| DeviceId(rng.bytes())).collect();
        let mut names = Names::default();
        ids.iter().enumerate().for_each(|(index, id)| names.device(*id, index));
        let joins = matches!(plan.class, Class::Join | Class::JoinDeath);
        let late = match plan.class {
            Class::DuplicateIdentity | Class::Revoke | Class::Theft => 1,
            _ if joins && n > 1 => rng.between(1, n as u64 - 1) as usize,
            _ => 0,
        };
        let scripts =
            workload::scripts(plan.class, &ids[..n - late], tasks, end - 5 * SECOND.min(end / 4), &mut rng.fork());
        let all_known = !joins && plan.class != Class::DuplicateIdentity && rng.chance(500_000);
        let drift = matches!(plan.class, Class::Drift | Class::Mixed);
        let devices: Vec<Device> = (0..n)
            .map(|index| {
                let known: Vec<Member> = (0..n).filter(|i| all_known || *i == index).map(|i| member(ids[i])).collect();
                let clock = Clock {
                    base: rng.between(0, 1 << 40),
                    drift_ppm: if drift { rng.between(0, 20_000) as i64 - 10_000 } else { 0 },
                    wall_ms: 1_700_000_000_000 + rng.skewed(0, 2_000),
                };
                new_device(ids[index], &known, clock, &mut rng)
            })
            .collect();
        let mut devices = devices;
        if matches!(plan.class, Class::Retention | Class::Restore) {
            set_retention(&mut devices, plan.seed);
        }
        if plan.class == Class::QueueFull {
            devices.iter_mut().for_each(|device| device.config.queue_max = 6);
        }
        if plan.large {
            devices.iter_mut().for_each(|device| (device.config.all_beat_up_to, device.config.neighbours) = (1, 1));
        }
        let dice = Dice { net: rng.fork(), disk: rng.fork(), exec: rng.fork(), order: rng.fork(), clients: rng.fork() };
        let mut world = Self {
            now: 0,
            net: Network::new(n),
            devices,
            scripts,
            tasks: BTreeMap::new(),
            names,
            oracle: Oracle::default(),
            trace: Trace::new(detail, filter),
            stats: Stats::default(),
            failure: None,
            left: vec![false; n],
            forgetful: vec![false; n],
            duplicates: None,
            newer: vec![false; n],
            wire: plan.seed.is_multiple_of(3),
            healed: false,
            faults: 0,
            pauses: 0,
            told_by: None,
            wake_order: None,
            queue: Queue::default(),
            dice,
            weather: Weather {
                gossip_late: matches!(plan.class, Class::Gossip | Class::Mixed),
                stale_frames: matches!(plan.class, Class::StaleFrames | Class::Mixed),
                no_down: plan.class == Class::NoDown,
                ..Weather::default()
            },
            hellos: BTreeMap::new(),
            pending: BTreeMap::new(),
            after_new: BTreeMap::new(),
            next_command: 0,
            next_stamp: 0,
            reads: BTreeMap::new(),
            batch_asks: BTreeMap::new(),
            batch_reads: BTreeMap::new(),
            clerks: vec![Clerk::default(); n],
            older: vec![false; n],
            certified: Certified::default(),
            plan,
        };
        let starts_later = world.plan.class == Class::DuplicateIdentity || world.plan.class.is_certified();
        for device in 0..n - usize::from(starts_later) {
            let at = if device >= n - late { rng.between(CALM_BEFORE, end) } else { rng.between(0, SECOND) };
            world.queue.push(at, Event::Fault(Fault::Boot(device)));
        }
        for (at, fault) in fault::schedule(world.plan.class, n, end, &mut rng) {
            world.queue.push(at, Event::Fault(fault));
        }
        world.certify_all();
        world.enlist();
        world
    }

    /// Replaces all submits in the queue by those of the scripts.
    pub fn enlist(&mut self) {
        self.queue.retain(|event| !matches!(event, Event::Client(_)));
        let mut index = 0;
        while index < self.scripts.len() {
            let script = &self.scripts[index];
            self.queue.push(script.at, Event::Client(Op::Submit(index, script.device, false)));
            if let Some((device, later)) = script.twice {
                self.queue.push(script.at + later, Event::Client(Op::Submit(index, device, true)));
            }
            index += script.batch + 1;
        }
    }

    /// Processes all events due by `until`, or those before a promise is broken.
    pub fn run_until(&mut self, until: Micros) {
        let mut at_this_time = 0u32;
        while self.failure.is_none() {
            let Some((at, event)) = self.queue.pop(until) else {
                break;
            };
            at_this_time = if at == self.now { at_this_time + 1 } else { 0 };
            if at_this_time > 20_000 {
                self.fail("time_goes_on", format!("20000 events at the same moment, the last: {event:?}"));
            }
            self.now = at;
            self.stats.steps += 1;
            self.trace.word(at);
            self.dispatch(event);
        }
        self.now = self.now.max(until);
    }

    /// Records a broken promise.
    pub fn fail(&mut self, invariant: &'static str, text: String) {
        if !self.plan.class.promises(invariant) {
            return;
        }
        self.trace.line(self.now, || format!("FAILED {invariant}: {text}"));
        self.failure.get_or_insert(Failure { invariant, text });
    }

    /// Whether the device and its disk are lost for good.
    #[must_use]
    pub fn is_gone(&self, device: usize) -> bool {
        self.devices[device].disk.destroyed || self.left[device]
    }

    /// The other host with the same key as this one.
    #[must_use]
    pub fn duplicate_of(&self, device: usize) -> Option<usize> {
        let (original, copy) = self.duplicates?;
        [(original, copy), (copy, original)].into_iter().find_map(|(a, b)| (a == device).then_some(b))
    }

    /// The host that `device` reaches under an id: if two hosts share the key, the one to which it has a link.
    pub(crate) fn host(&self, device: usize, id: DeviceId) -> Option<usize> {
        let host = self.names.index(id)?;
        let linked = |duplicate: &usize| self.net.conn(device, *duplicate).is_some();
        Some(self.duplicate_of(host).filter(linked).unwrap_or(host))
    }

    /// Number of devices.
    #[must_use]
    pub fn n(&self) -> usize {
        self.devices.len()
    }

    /// Number of tasks seen so far.
    #[must_use]
    pub fn names_of_tasks(&self) -> usize {
        self.names.tasks()
    }

    pub(crate) fn stamp(&mut self) -> u64 {
        self.next_stamp += 1;
        self.next_stamp
    }
}

/// Gives each device its own retention time, and some a small limit of ended tasks.
fn set_retention(devices: &mut [Device], seed: u64) {
    let mut rng = Rng::new(seed ^ 0x7265_7465_6e74_696f);
    let crowded = rng.chance(400_000);
    for device in devices {
        device.config = Config {
            retention: Span(rng.skewed(8 * SECOND, 90 * SECOND)),
            ended_tasks_max: if crowded { rng.between(1, 8) as usize } else { 100_000 },
            clock_save: Span(rng.skewed(SECOND, 20 * SECOND)),
            ..Config::default()
        };
    }
}

/// The initial member entry of a device that keeps records.
fn member(device: DeviceId) -> Member {
    Member { device, version: 0, hosts_replicas: true, retired: false, revoked: false }
}

fn new_device(id: DeviceId, known: &[Member], clock: Clock, rng: &mut Rng) -> Device {
    let capacity = Capacity {
        name: format!("{id}"),
        platform: "linux".to_owned(),
        arch: "x86_64".to_owned(),
        cpu_cores_milli: Some(4_000),
        cpu_usage_ppm: Some(rng.between(0, 500_000) as u32),
        memory_total_bytes: Some(4 << 30),
        memory_available_bytes: Some(2 << 30),
        storage_total_bytes: Some(64 << 30),
        storage_available_bytes: Some(32 << 30),
        internet: Some(true),
        mains: true,
        max_concurrent_tasks: rng.between(1, 5) as u32,
        task_types: ["echo", "sleep"].map(str::to_owned).into(),
        ..Capacity::default()
    };
    Device {
        id,
        core: None,
        life: 0,
        disk: Disk::new(known),
        executor: Executor::default(),
        clock,
        joined: false,
        host_up: true,
        asleep_since: None,
        inbox: Vec::new(),
        tick_at: None,
        tick_stamp: 0,
        doom: None,
        unfinished: Vec::new(),
        waking: false,
        effects: 0,
        config: Config::default(),
        capacity,
        load: None,
        heat: Heat::default(),
        born: 0,
        paused: None,
        reclaimed: None,
        gossiped: Vec::new(),
    }
}

/// Maximum delay of a driver's timer.
pub(crate) const TICK_LATE_MAX: Micros = 2 * MS;
