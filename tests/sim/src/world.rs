//! Simulates the devices, the network between them and the clients, with one queue of events. One thread, virtual time,
//! and no randomness except that of the seed.

mod catalog;
mod catalog_runs;
mod clients;
mod device;
pub(crate) mod disk;
mod dispatch;
mod effects;
mod event;
mod executor;
mod faults;
mod handlers;
mod heat;
mod laid_open;
mod life;
mod network;
mod schedule;
mod schedule_runs;
mod service;
mod statements;
mod suspension;
mod transport;

pub(crate) use catalog::{DAY, SCHEDULE, SERVICE};
pub use catalog::{SimCatalog, SimEntry};
pub use device::{PlannedFault, SimDevice};
pub use disk::SimDisk;
pub use event::{EventQueue, SimEvent};
pub use executor::{AttemptStage, SimAttempt, SimExecutor};
pub use heat::CpuSamples;
pub use network::SimNetwork;
pub(crate) use schedule::LOG;
pub use schedule::SimScheduleRunner;
pub use service::SimService;
pub(crate) use service::{MOVE_AFTER, PROGRAM_START};
pub use statements::CertifiedCluster;
pub(crate) use statements::MEMBERS;
pub(crate) use suspension::AttemptProgress;

use crate::class::FaultClass;
use crate::clock::{DeviceClock, MS, SECOND, TrueMicros};
use crate::fault::{self, CALM_BEFORE, InjectedFault};
use crate::names::ShortNames;
use crate::oracle::RunOracle;
use crate::plan::RunPlan;
use crate::rng::SimRng;
use crate::trace::{RunTrace, TraceDetail};
use crate::workload::{self, ClientOp, TaskScript};
use clients::PendingClientCommand;
use rc_scheduler::{Capacity, ClusterMember, DeviceId, SchedulerConfig, TimeSpan};
use std::collections::BTreeMap;

/// A promise that was broken.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct InvariantFailure {
    /// The invariant's name.
    pub invariant: &'static str,
    /// A description of what was observed.
    pub text: String,
}

/// Counters for statistics and budgets.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct RunStats {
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
pub(crate) struct RandomStreams {
    pub(crate) net: SimRng,
    pub(crate) disk: SimRng,
    pub(crate) exec: SimRng,
    pub(crate) order: SimRng,
    pub(crate) clients: SimRng,
}

/// Faults that affect all devices at the moment.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct GlobalFaults {
    pub(crate) frame_loss: u32,
    pub(crate) gossip_loss: u32,
    pub(crate) gossip_late: bool,
    pub(crate) hang: bool,
    pub(crate) stale_frames: bool,
    /// Schedulers are not told that a link is down.
    pub(crate) no_down: bool,
}

/// The state of a run.
pub struct SimWorld {
    /// The plan of the run.
    pub plan: RunPlan,
    /// True virtual time; the devices' clocks may differ from it.
    pub now: TrueMicros,
    /// The devices.
    pub devices: Vec<SimDevice>,
    /// The network.
    pub net: SimNetwork,
    /// The scripts.
    pub scripts: Vec<TaskScript>,
    /// The task of each script, once one is known.
    pub tasks: BTreeMap<usize, rc_scheduler::TaskId>,
    /// Names for people.
    pub names: ShortNames,
    /// Records for the invariants.
    pub oracle: RunOracle,
    /// The recorded events.
    pub trace: RunTrace,
    /// Statistics.
    pub stats: RunStats,
    /// The first promise broken.
    pub failure: Option<InvariantFailure>,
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
    pub told_by: Option<TrueMicros>,
    /// The order in which a waking device processes its sources (see [`SimEvent::meant_for`]); `None`: a random order.
    pub wake_order: Option<Vec<usize>>,
    pub(crate) queue: EventQueue,
    pub(crate) dice: RandomStreams,
    pub(crate) weather: GlobalFaults,
    /// Number of hellos in each direction during the given second.
    pub(crate) hellos: BTreeMap<(usize, usize), (TrueMicros, u32)>,
    pub(crate) pending: BTreeMap<u64, PendingClientCommand>,
    /// For submits that were not answered: the earlier tasks of the same command that a script depends on.
    pub(crate) after_new: BTreeMap<usize, Vec<u32>>,
    pub(crate) next_command: u64,
    pub(crate) next_stamp: u64,
    /// The status that clients last read of each task at each device.
    pub reads: BTreeMap<(rc_scheduler::TaskId, usize), rc_scheduler::Status>,
    /// The knowledge at the time when a client asked about a batch, by command.
    pub(crate) batch_asks: BTreeMap<u64, crate::invariants::batch_reports_are_true::BatchSnapshot>,
    /// The last report of each batch, by its first script, from each device, if all members were known.
    pub batch_reads: BTreeMap<(usize, usize), Vec<Option<rc_scheduler::Status>>>,
    /// Each device's memory of the schedule.
    pub clerks: Vec<SimScheduleRunner>,
    /// The memory of the service.
    pub service: SimService,
    /// The memory of the catalog.
    pub catalog: SimCatalog,
    /// For each device, its [`crate::scenario::MachineSetup::is_passive`].
    pub passive: Vec<bool>,
    /// For each device, its [`crate::scenario::MachineSetup::zone_ahead_s`].
    pub zones_ahead_s: Vec<Option<i32>>,
    /// The membership of a certified cluster.
    pub certified: CertifiedCluster,
}

impl SimWorld {
    /// The world of a plan at its beginning, with no process running yet.
    #[must_use]
    pub fn new(plan: RunPlan, detail: TraceDetail, filter: Option<String>) -> Self {
        let mut rng = SimRng::new(plan.seed);
        let n = plan.devices.unwrap_or_else(|| match plan.class {
            FaultClass::None => rng.between(1, 6) as usize,
            FaultClass::DiskDeath | FaultClass::Bridge | FaultClass::Leave | FaultClass::Rollback => {
                rng.between(3, 6) as usize
            }
            FaultClass::JoinDeath | FaultClass::Ring | FaultClass::SplitRestart => rng.between(4, 8) as usize,
            FaultClass::DuplicateIdentity => rng.between(2, 5) as usize + 1,
            FaultClass::Revoke | FaultClass::Theft => rng.between(4, 6) as usize + 1,
            _ => rng.between(2, 6) as usize,
        });
        // So that some have nothing to do with each other.
        let n = if plan.large && plan.devices.is_none() { n + 4 } else { n };
        let end = CALM_BEFORE + plan.seconds * SECOND;
        let tasks = plan.tasks.unwrap_or_else(|| rng.skewed(3, 40) as usize);
        let ids: Vec<DeviceId> = (0..n).map(|_| DeviceId(rng.bytes())).collect();
        let mut names = ShortNames::default();
        ids.iter().enumerate().for_each(|(index, id)| names.device(*id, index));
        let joins = matches!(plan.class, FaultClass::Join | FaultClass::JoinDeath);
        let late = match plan.class {
            FaultClass::DuplicateIdentity | FaultClass::Revoke | FaultClass::Theft => 1,
            _ if joins && n > 1 => rng.between(1, n as u64 - 1) as usize,
            _ => 0,
        };
        let scripts =
            workload::scripts(plan.class, &ids[..n - late], tasks, end - 5 * SECOND.min(end / 4), &mut rng.fork());
        let all_known = !joins && plan.class != FaultClass::DuplicateIdentity && rng.chance(500_000);
        let drift = matches!(plan.class, FaultClass::Drift | FaultClass::Mixed);
        let devices: Vec<SimDevice> = (0..n)
            .map(|index| {
                let known: Vec<ClusterMember> =
                    (0..n).filter(|i| all_known || *i == index).map(|i| member(ids[i])).collect();
                let clock = DeviceClock {
                    base: rng.between(0, 1 << 40),
                    drift_ppm: if drift { rng.between(0, 20_000) as i64 - 10_000 } else { 0 },
                    wall_ms: 1_700_000_000_000 + rng.skewed(0, 2_000),
                };
                new_device(ids[index], &known, clock, &mut rng)
            })
            .collect();
        let mut devices = devices;
        if matches!(plan.class, FaultClass::Retention | FaultClass::Restore) {
            set_retention(&mut devices, plan.seed);
        }
        if plan.class == FaultClass::QueueFull {
            devices.iter_mut().for_each(|device| device.config.queue_max = 6);
        }
        if plan.large {
            devices.iter_mut().for_each(|device| (device.config.all_beat_up_to, device.config.neighbours) = (1, 1));
        }
        let dice = RandomStreams {
            net: rng.fork(),
            disk: rng.fork(),
            exec: rng.fork(),
            order: rng.fork(),
            clients: rng.fork(),
        };
        let mut world = Self {
            now: 0,
            net: SimNetwork::new(n),
            devices,
            scripts,
            tasks: BTreeMap::new(),
            names,
            oracle: RunOracle::default(),
            trace: RunTrace::new(detail, filter),
            stats: RunStats::default(),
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
            queue: EventQueue::default(),
            dice,
            weather: GlobalFaults {
                gossip_late: matches!(plan.class, FaultClass::Gossip | FaultClass::Mixed),
                stale_frames: matches!(plan.class, FaultClass::StaleFrames | FaultClass::Mixed),
                no_down: plan.class == FaultClass::NoDown,
                ..GlobalFaults::default()
            },
            hellos: BTreeMap::new(),
            pending: BTreeMap::new(),
            after_new: BTreeMap::new(),
            next_command: 0,
            next_stamp: 0,
            reads: BTreeMap::new(),
            batch_asks: BTreeMap::new(),
            batch_reads: BTreeMap::new(),
            clerks: vec![SimScheduleRunner::default(); n],
            service: SimService::default(),
            catalog: SimCatalog::default(),
            passive: vec![false; n],
            zones_ahead_s: vec![None; n],
            certified: CertifiedCluster::default(),
            plan,
        };
        let starts_later = world.plan.class == FaultClass::DuplicateIdentity || world.plan.class.is_certified();
        for device in 0..n - usize::from(starts_later) {
            let at = if device >= n - late { rng.between(CALM_BEFORE, end) } else { rng.between(0, SECOND) };
            world.queue.push(at, SimEvent::Fault(InjectedFault::Boot(device)));
        }
        for (at, fault) in fault::schedule(world.plan.class, n, end, &mut rng) {
            world.queue.push(at, SimEvent::Fault(fault));
        }
        world.certify_all();
        world.enlist();
        world
    }

    /// Replaces all submits in the queue by those of the scripts.
    pub fn enlist(&mut self) {
        self.queue.retain(|event| !matches!(event, SimEvent::Client(_)));
        let lanes = rc_scheduler::Capacity::LANES_CAPABILITY;
        if self.scripts.iter().any(|script| script.spec.required_permissions.contains(lanes)) {
            for device in &mut self.devices {
                device.capacity.permissions.insert(lanes.to_owned());
            }
        }
        let mut index = 0;
        while index < self.scripts.len() {
            let script = &self.scripts[index];
            self.queue.push(script.at, SimEvent::Client(ClientOp::Submit(index, script.device, false)));
            if let Some((device, later)) = script.twice {
                self.queue.push(script.at + later, SimEvent::Client(ClientOp::Submit(index, device, true)));
            }
            index += script.batch + 1;
        }
    }

    /// Processes all events due by `until`, or those before a promise is broken.
    pub fn run_until(&mut self, until: TrueMicros) {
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
        self.failure.get_or_insert(InvariantFailure { invariant, text });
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
fn set_retention(devices: &mut [SimDevice], seed: u64) {
    let mut rng = SimRng::new(seed ^ 0x7265_7465_6e74_696f);
    let crowded = rng.chance(400_000);
    for device in devices {
        device.config = SchedulerConfig {
            retention: TimeSpan(rng.skewed(8 * SECOND, 90 * SECOND)),
            ended_tasks_max: if crowded { rng.between(1, 8) as usize } else { 100_000 },
            clock_save: TimeSpan(rng.skewed(SECOND, 20 * SECOND)),
            ..SchedulerConfig::default()
        };
    }
}

/// The initial member entry of a device that keeps records.
fn member(device: DeviceId) -> ClusterMember {
    ClusterMember { device, version: 0, hosts_replicas: true, retired: false, revoked: false }
}

fn new_device(id: DeviceId, known: &[ClusterMember], clock: DeviceClock, rng: &mut SimRng) -> SimDevice {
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
    SimDevice {
        id,
        core: None,
        life: 0,
        disk: SimDisk::new(known),
        executor: SimExecutor::default(),
        clock,
        joined: false,
        host_up: true,
        asleep_since: None,
        inbox: Vec::new(),
        tick_at: None,
        tick_stamp: 0,
        doom: None,
        unfinished: Vec::new(),
        stepped_at: 0,
        waking: false,
        effects: 0,
        config: SchedulerConfig::default(),
        capacity,
        load: None,
        heat: CpuSamples::default(),
        born: 0,
        paused: None,
        reclaimed: None,
        gossiped: Vec::new(),
    }
}

/// Maximum delay of a driver's timer.
pub(crate) const TICK_LATE_MAX: TrueMicros = 2 * MS;
