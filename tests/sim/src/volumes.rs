//! Simulates one volume with the rules of `scheduler/src/volume`, without tasks: a command runs wherever the rules let
//! one, and writes numbered rows. Steps take time, so faults strike in their middle.

mod device;
pub mod scenes;

use crate::invariants;
use crate::rng::SimRng;
use crate::run::RunReport;
use crate::world::{InvariantFailure, RunStats};
pub(crate) use device::VolumeDevice;
use rc_scheduler::volume::{DeviceCondition, VolumeSettings, VolumeState, VolumeWish};
use rc_scheduler::{BlobHash, BlobRef};
use scenes::{VolumeFault, VolumeScript};
use std::collections::{BTreeMap, BTreeSet};

const TICK_MS: u64 = 500;
/// The time for which devices that were split take each other for online.
const NOTICE_MS: u64 = 5_000;
/// The time after healing in which everything must settle.
const SETTLE_MS: u64 = 300_000;

/// The content of a directory: the numbers of its rows.
pub(crate) type Rows = BTreeSet<usize>;

/// The devices, and what the invariants remember.
pub struct VolumeWorld {
    pub(crate) script: VolumeScript,
    pub(crate) now_ms: u64,
    /// When all faults end.
    healed_ms: u64,
    pub(crate) devices: Vec<VolumeDevice>,
    /// The content of each snapshot.
    pub(crate) contents: BTreeMap<BlobRef, Rows>,
    /// The device that has written each row, and when; `None` if it was lost with a disk.
    pub(crate) writers: Vec<Option<(usize, u64)>>,
    /// The rows that users were told the volume lacks.
    pub(crate) reported: Rows,
    /// The snapshots for which they were told so.
    reports: BTreeSet<BlobRef>,
    /// The takeovers, and those among them by a device that had missed a later term.
    pub(crate) takeovers: (usize, usize),
    /// The ledgers that one device still has to send to another one.
    unsent: BTreeSet<(usize, usize)>,
    backups: BTreeMap<usize, (VolumeState, Option<Rows>)>,
    rng: SimRng,
    failure: Option<InvariantFailure>,
    trace: Vec<String>,
}

/// Runs a seed of a scene.
#[must_use]
pub fn run(scene: &str, seed: u64) -> Option<RunReport> {
    let mut rng = SimRng::new(seed);
    let mut world = VolumeWorld::new(scenes::draw(scene, &mut rng)?, rng);
    let healed_ms = world.healed_ms;
    while world.now_ms < healed_ms + SETTLE_MS && world.failure.is_none() {
        world.now_ms += TICK_MS;
        if world.now_ms.abs_diff(healed_ms) < TICK_MS {
            world.heal();
        }
        world.tick();
    }
    invariants::volume_settled(&mut world);

    let stats = RunStats { steps: world.now_ms / TICK_MS, ..RunStats::default() };
    let hash = world
        .trace
        .iter()
        .flat_map(|line| line.bytes())
        .fold(0, |hash: u64, byte| hash.wrapping_mul(31) ^ u64::from(byte));
    Some(RunReport {
        hash,
        failure: world.failure,
        stats,
        excused: 0,
        accepted: world.writers.len(),
        tail: world.trace,
    })
}

impl VolumeWorld {
    fn new(mut script: VolumeScript, rng: SimRng) -> Self {
        script.faults.sort_by_key(|(at_ms, _)| *at_ms);
        let healed_ms = script.faults.last().map_or(0, |(at_ms, _)| *at_ms) + 60_000;
        let devices = (0..script.devices).map(|_| VolumeDevice::new(script.devices)).collect();
        let (contents, writers, reported, reports, takeovers, unsent, backups, failure, trace) = Default::default();
        let mut world = Self {
            script,
            now_ms: 0,
            healed_ms,
            devices,
            contents,
            writers,
            reported,
            reports,
            takeovers,
            unsent,
            backups,
            rng,
            failure,
            trace,
        };

        let mut settings = VolumeSettings::default();
        (settings.every_ms, settings.failover_ms) = (world.script.every_ms, world.script.failover_ms);
        let here = world.situation(0);
        world.devices[0].state.declare(settings, &here.me, &here);
        world
    }

    /// Notes the first promise that is broken.
    pub(crate) fn fail(&mut self, invariant: &'static str, text: String) {
        self.failure.get_or_insert(InvariantFailure { invariant, text });
    }

    /// The devices that one can reach, and has not asked yet.
    pub(crate) fn unasked_by(&self, device: usize) -> impl Iterator<Item = usize> {
        let links = self.devices[device].links.iter().enumerate();
        links.filter(|(_, link)| link.is_some_and(|(_, is_asked)| !is_asked)).map(|(other, _)| other)
    }

    fn note(&mut self, device: usize, text: impl std::fmt::Display) {
        self.trace.push(format!("{:>8.1} d{device} {text}", self.now_ms as f64 / 1e3));
    }

    fn are_linked(&self, one: usize, other: usize) -> bool {
        let [first, second] = [&self.devices[one], &self.devices[other]];
        one != other && first.is_awake() && second.is_awake() && first.side == second.side
    }

    fn tick(&mut self) {
        let due = self.script.faults.partition_point(|(at_ms, _)| *at_ms < self.now_ms);
        for (_, fault) in Vec::from_iter(self.script.faults.drain(..due)) {
            self.inject(fault);
        }

        let count = self.devices.len();
        for (one, other) in (0..count).flat_map(|one| (0..count).map(move |other| (one, other))) {
            let is_linked = self.are_linked(one, other);
            let pair = [&self.devices[one], &self.devices[other]];
            let is_unnoticed = pair.iter().all(|it| it.is_awake()) && pair.iter().any(|it| self.now_ms < it.noticed_ms);

            let (now_ms, link) = (self.now_ms, &mut self.devices[one].links[other]);
            *link = if is_linked { link.or(Some((now_ms, false))) } else { link.filter(|_| is_unnoticed) };
            let is_unasked = link.is_some_and(|(_, is_asked)| !is_asked);
            if is_linked && (is_unasked || self.unsent.contains(&(one, other))) && self.rng.chance(600_000) {
                self.exchange(one, other);
            }
        }
        for device in 0..count {
            if self.devices[device].is_awake() {
                self.act(device);
                self.note_reports(device);
            }
        }
    }

    fn exchange(&mut self, one: usize, other: usize) {
        for (from, to) in [(one, other), (other, one)] {
            let ledger = self.devices[from].state.ledger.clone();
            self.change(to, |state, here| state.merge(ledger, here));
            self.devices[to].links[from].iter_mut().for_each(|(_, is_asked)| *is_asked = true);
        }
        self.unsent.remove(&(one, other));
    }

    fn note_reports(&mut self, device: usize) {
        let ledger = &self.devices[device].state.ledger;
        for snapshot in ledger.set_aside().filter(|it| self.reports.insert(it.root)) {
            let kept: Rows = ledger.history().flat_map(|it| &self.contents[&it.root]).copied().collect();
            self.reported.extend(self.contents[&snapshot.root].difference(&kept));
        }
    }

    /// The blob of a directory with these rows.
    fn root_of(&mut self, rows: Rows) -> BlobRef {
        let known = self.contents.iter().find(|(_, content)| **content == rows).map(|(root, _)| *root);
        let root = known.unwrap_or(BlobRef { hash: BlobHash(self.rng.bytes()), bytes: 1 });
        self.contents.insert(root, rows);
        root
    }

    fn inject(&mut self, fault: VolumeFault) {
        let (VolumeFault::Off(at)
        | VolumeFault::On(at)
        | VolumeFault::Sleep(at)
        | VolumeFault::Side(at, _)
        | VolumeFault::Network(at, _)
        | VolumeFault::Remove(at)
        | VolumeFault::GoBack(at)
        | VolumeFault::Tidy(at)
        | VolumeFault::Becomes(at, _)
        | VolumeFault::FullDisk(at, _)
        | VolumeFault::MoveTo(at)
        | VolumeFault::Force(at)
        | VolumeFault::Unmount(at)
        | VolumeFault::Mount(at)
        | VolumeFault::BackUp(at)
        | VolumeFault::Restore(at)) = fault;
        self.note(at, format!("{fault:?}"));
        let (now_ms, device) = (self.now_ms, &mut self.devices[at]);
        match fault {
            VolumeFault::Off(_) => device.stop(),
            VolumeFault::Sleep(_) => device.sleep(),
            VolumeFault::On(_) => device.awake_since = device.awake_since.or(Some(now_ms)),
            VolumeFault::Side(_, side) => (device.side, device.noticed_ms) = (side, now_ms + NOTICE_MS),
            VolumeFault::Network(_, network) => device.network = network,
            VolumeFault::Remove(_) => self.change(at, VolumeState::remove),
            VolumeFault::GoBack(_) => {
                let older = device.state.ledger.history().last().map(|it| it.root);
                older.into_iter().for_each(|root| device.keeper.ask(VolumeWish::Restore(root)));
            }
            VolumeFault::Tidy(_) => self.remove_set_aside(at),
            VolumeFault::Becomes(_, condition) => device.condition = condition,
            VolumeFault::FullDisk(_, is_full) => device.is_full = is_full,
            VolumeFault::Force(_) => device.keeper.ask(VolumeWish::TakeOver),
            VolumeFault::MoveTo(_) => {
                let homes = self.devices.iter_mut().filter(|it| it.state.current().is_some());
                homes.for_each(|home| home.keeper.ask(VolumeWish::MoveTo(device::id_of(at))));
            }
            VolumeFault::Unmount(_) => {
                device.stop();
                device.unmounted = device.rows.take();
                self.change(at, |state, _| state.directory_gone());
            }
            VolumeFault::Mount(_) => {
                device.rows = device.unmounted.take();
                self.change(at, VolumeState::directory_back);
            }
            VolumeFault::BackUp(_) => drop(self.backups.insert(at, (device.state.clone(), device.rows.clone()))),
            VolumeFault::Restore(_) => {
                device.stop();
                let lost = device.rows.take().unwrap_or_default();
                (device.state, device.rows) = self.backups[&at].clone();
                device.blobs.clear();
                let copies = self.devices.iter().flat_map(|it| &it.blobs).flat_map(|root| &self.contents[root]);
                let copied: Rows = copies.copied().collect();
                lost.difference(&copied).for_each(|row| self.writers[*row] = None);
            }
        }
    }

    /// The user does without the laptop's writes that were set aside.
    fn remove_set_aside(&mut self, device: usize) {
        let ledger = self.devices[device].state.ledger.clone();
        for snapshot in ledger.set_aside() {
            let rows = self.contents[&snapshot.root].intersection(&self.reported);
            rows.for_each(|row| _ = self.writers[*row].take_if(|(by, _)| Some(*by) == self.script.laptop));
            self.change(device, |state, _| state.remove_set_aside(snapshot.number));
        }
    }

    /// Ends all faults; a device that is drained stays so.
    fn heal(&mut self) {
        for device in &mut self.devices {
            device.awake_since = device.awake_since.or(Some(self.now_ms));
            (device.side, device.is_full) = (0, false);
            if device.condition != DeviceCondition::Draining {
                device.condition = DeviceCondition::Working;
            }
        }
    }
}
