//! One simulated device: carries out the steps of its keeper, and runs the command.

use super::{Rows, TICK_MS, VolumeWorld};
use crate::invariants;
use rc_scheduler::volume::{
    DeviceCondition, VolumeKeeper, VolumePeer, VolumePlan, VolumeSituation, VolumeState, VolumeStep, VolumeUser,
    VolumeWish,
};
use rc_scheduler::{BlobRef, DeviceId};
use std::collections::BTreeSet;

/// A device with its disk.
#[derive(Default)]
pub(crate) struct VolumeDevice {
    pub(crate) state: VolumeState,
    /// Its directory.
    pub(crate) rows: Option<Rows>,
    /// Its directory while that is not mounted.
    pub(super) unmounted: Option<Rows>,
    pub(crate) blobs: BTreeSet<BlobRef>,
    pub(crate) condition: DeviceCondition,
    /// The command that runs.
    pub(crate) user: Option<VolumeUser>,
    pub(super) keeper: VolumeKeeper,
    pub(super) awake_since: Option<u64>,
    /// Only devices on the same side hear each other.
    pub(super) side: usize,
    /// The network that it is in.
    pub(super) network: u64,
    /// Until then, nobody notices that it has changed sides.
    pub(super) noticed_ms: u64,
    /// It stores no more blobs.
    pub(super) is_full: bool,
    /// Since when each other device is online, and whether it was asked.
    pub(super) links: Vec<Option<(u64, bool)>>,
    /// The step under way, and when it ends.
    step: Option<(VolumeStep, u64)>,
}

pub(super) const fn id_of(device: usize) -> DeviceId {
    DeviceId([device as u8 + 1; 16])
}

const fn index_of(device: DeviceId) -> usize {
    device.0[0] as usize - 1
}

impl VolumeDevice {
    pub(super) fn new(devices: usize) -> Self {
        Self { awake_since: Some(0), links: vec![None; devices], ..Self::default() }
    }

    pub(crate) const fn is_awake(&self) -> bool {
        self.awake_since.is_some()
    }

    /// Its command goes on when it wakes.
    pub(super) fn sleep(&mut self) {
        (self.awake_since, self.keeper, self.step) = Default::default();
        self.links.fill(None);
    }

    pub(super) fn stop(&mut self) {
        self.sleep();
        self.user = None;
    }
}

impl VolumeWorld {
    pub(super) fn situation(&self, device: usize) -> VolumeSituation {
        let own = &self.devices[device];
        let peer = |other: usize, link: Option<(u64, bool)>| {
            let mut peer = VolumePeer::default();
            (peer.device, peer.could_run, peer.condition) = (id_of(other), true, self.devices[other].condition);
            peer.is_full = self.script.crowded.contains(&other);
            peer.travels = self.script.laptop == Some(other);
            peer.online_ms = link.map(|(since_ms, _)| self.now_ms - since_ms);
            peer.is_asked = link.is_some_and(|(_, is_asked)| is_asked);
            peer
        };

        let mut here = VolumeSituation::default();
        here.me = peer(device, own.awake_since.map(|since_ms| (since_ms, true)));
        here.peers =
            (0..self.devices.len()).filter(|other| *other != device).map(|it| peer(it, own.links[it])).collect();
        (here.user, here.network, here.wall_ms) = (own.user, own.network, self.now_ms);
        here
    }

    /// Changes a device's state. As in a node, its store follows, and news goes to all others.
    pub(super) fn change(&mut self, device: usize, change: impl FnOnce(&mut VolumeState, &VolumeSituation)) {
        let here = self.situation(device);
        let own = &mut self.devices[device];
        let before = own.state.ledger.news();

        change(&mut own.state, &here);
        own.state.note_holdings(here.me.device, |root| own.blobs.contains(&root));
        own.blobs.retain(|root| own.state.kept_roots().any(|kept| kept == *root));
        if own.state.ledger.news() != before {
            let text = own.state.ledger.note.as_ref().map(|it| (it.generation, index_of(it.home), it.company.len()));
            let aside = Vec::from_iter(own.state.ledger.set_aside().map(|it| it.number));
            self.note(device, format!("knows (generation, home, company) {text:?}, set aside {aside:?}"));
            self.unsent.extend((0..self.devices.len()).map(|other| (device, other)));
        }
    }

    fn plan(&mut self, device: usize) -> VolumePlan {
        let (here, own) = (self.situation(device), &mut self.devices[device]);
        own.keeper.plan(&own.state, &here, self.now_ms)
    }

    pub(super) fn act(&mut self, device: usize) {
        let plan = self.plan(device);
        match self.devices[device].step {
            Some((step, _)) if !plan.due.contains(&step) => self.devices[device].step = None,
            Some((step, end_ms)) if end_ms <= self.now_ms => {
                let has_worked = self.carry_out(device, step).is_some();
                self.note(device, format!("{} {has_worked}", format!("{step:?}").split('(').next().unwrap_or("")));
                self.devices[device].keeper.step_ended(step, has_worked, self.now_ms);
                self.devices[device].step = None;
            }
            Some(_) => {}
            None => {
                let end_ms = self.now_ms + self.rng.between(0, 3) * TICK_MS;
                self.devices[device].step = plan.due.first().map(|step| (*step, end_ms));
            }
        }
        let plan = self.plan(device);
        self.run_command(device, &plan);
    }

    /// A command that is stopped may still write, for a while.
    fn run_command(&mut self, device: usize, plan: &VolumePlan) {
        let is_working =
            self.devices[device].condition == DeviceCondition::Working && !self.script.crowded.contains(&device);
        match self.devices[device].user {
            None if plan.may_start && is_working && self.rng.chance(300_000) => {
                invariants::volume_used(self, device);
                let user = if self.script.has_tasks { VolumeUser::Task } else { VolumeUser::Replica(1, 0) };
                self.change(device, |state, _| state.begin_use(user));
                self.devices[device].user = Some(user);
            }
            None => {}
            Some(user) => {
                if self.script.clients.contains(&device) {
                    self.note_use(device);
                }
                let is_slow = self.script.is_long && self.now_ms < self.healed_ms;
                if self.rng.chance(if is_slow { 5_000 } else { 100_000 }) {
                    self.devices[device].rows.get_or_insert_default().insert(self.writers.len());
                    self.writers.push(Some((device, self.now_ms)));
                }
                let is_reclaimed = self.devices[device].condition == DeviceCondition::Blocked;
                let end_ppm =
                    if !plan.serves || is_reclaimed { 400_000 } else { 50_000 * u32::from(user == VolumeUser::Task) };
                self.devices[device].user.take_if(|_| self.rng.chance(end_ppm));
            }
        }
    }

    fn note_use(&mut self, device: usize) {
        if self.devices[device].state.is_use_news(&self.situation(device)) {
            self.change(device, VolumeState::note_use);
        }
    }

    /// A restore takes back all rows that its snapshot lacks.
    fn restore(&mut self, device: usize, root: BlobRef) -> Option<()> {
        self.devices[device].blobs.contains(&root).then_some(())?;
        self.change(device, |state, here| state.restore((root, 0), here));
        invariants::volume_restored(self, device);

        let undone = self.devices[device].rows.iter().flatten().filter(|row| !self.contents[&root].contains(row));
        undone.for_each(|row| self.writers[*row] = None);
        Some(())
    }

    /// `None` if the step fails.
    fn carry_out(&mut self, device: usize, step: VolumeStep) -> Option<()> {
        match step {
            VolumeStep::Snapshot => {
                let root = self.root_of(self.devices[device].rows.clone()?);
                self.store(device, root)?;
                self.change(device, |state, here| state.snapshot_made((root, 0), here.user.is_none(), here));
            }
            VolumeStep::Copy(root, to) => {
                let to = index_of(to);
                self.transfer(root, device, to)?;
                self.exchange(device, to);
            }
            VolumeStep::Fetch(root) => {
                (0..self.devices.len()).find_map(|from| self.transfer(root, from, device))?;
                self.change(device, |_, _| {});
            }
            VolumeStep::Fill => {
                let own = &mut self.devices[device];
                let (note, start) = (own.state.ledger.note.clone()?, own.state.ledger.history().next().cloned());
                own.rows = Some(match &start {
                    Some(start) => self.contents[own.blobs.get(&start.root)?].clone(),
                    None => Rows::new(),
                });
                self.change(device, |state, _| state.filled(note.term, note, start));
            }
            VolumeStep::HandOver(to) => {
                let is_told = self.devices[device].keeper.wish.is_some();
                self.change(device, |state, here| {
                    here.peers
                        .iter()
                        .filter(|peer| peer.device == to)
                        .for_each(|peer| state.hand_over(peer, is_told, here));
                });
            }
            VolumeStep::TakeOver => self.take_over(device),
            VolumeStep::Renew => {
                let is_told = self.devices[device].keeper.wish.is_some();
                self.change(device, |state, here| state.renew(is_told, here));
            }
            VolumeStep::Restore(root) => self.restore(device, root)?,
            VolumeStep::NoteStay => self.change(device, VolumeState::note_stay),
            VolumeStep::NoteReunion(_) => self.change(device, VolumeState::note_reunion),
            VolumeStep::GiveUp => self.change(device, VolumeState::give_up),
            VolumeStep::SetAside(number, term) => self.change(device, |state, _| state.set_aside(number, term)),
            VolumeStep::Discard => {
                self.devices[device].rows = None;
                self.change(device, |state, _| state.directory_gone());
            }
        }
        Some(())
    }

    fn store(&mut self, device: usize, root: BlobRef) -> Option<()> {
        let own = &mut self.devices[device];
        (!own.is_full || own.blobs.contains(&root)).then(|| _ = own.blobs.insert(root))
    }

    fn transfer(&mut self, root: BlobRef, from: usize, to: usize) -> Option<()> {
        (self.are_linked(from, to) && self.devices[from].blobs.contains(&root)).then(|| self.store(to, root))?
    }

    fn take_over(&mut self, device: usize) {
        for other in Vec::from_iter((0..self.devices.len()).filter(|other| self.are_linked(device, *other))) {
            self.exchange(device, other);
        }
        if !self.plan(device).due.contains(&VolumeStep::TakeOver) {
            return;
        }

        let generation = |it: &VolumeDevice| it.state.ledger.note.as_ref().map(|note| (note.generation, note.home));
        let has_missed = self.devices.iter().any(|other| generation(other) > generation(&self.devices[device]));
        self.takeovers = (self.takeovers.0 + 1, self.takeovers.1 + usize::from(has_missed));
        let is_forced = self.devices[device].keeper.wish == Some(VolumeWish::TakeOver);
        self.change(device, |state, here| state.take_over(is_forced, here));
    }
}
