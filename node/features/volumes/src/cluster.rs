//! The other devices as volumes see them, and the interface to the rest of the node.

use async_trait::async_trait;
use rc_node_model::capabilities::VOLUME_CAPABILITY;
use rc_scheduler::service::could_run;
use rc_scheduler::volume::{DeviceCondition, VOLUME_PREFIX, VolumePeer, VolumeSituation, is_full_for};
use rc_scheduler::{Blocked, DeviceId, DeviceRecord, Incarnation, Liveness, SchedulerView, TaskSpec};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;

/// The pause before an exchange that has failed is repeated grows with the time for which the device has been online.
const RETRY_PAUSE_MIN: Duration = Duration::from_millis(250);
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(10);
/// Commands do not wait longer for a device that is online and does not answer.
const ANSWER_PATIENCE: Duration = Duration::from_secs(10);

/// The node, as its volumes see it.
#[async_trait]
pub trait VolumeHost: Send + Sync {
    /// The devices, for these volumes; `None` while the node stops.
    async fn picture(&self, demands: BTreeMap<String, VolumeDemand>) -> Option<ClusterPicture>;
    /// Waits until a device may have changed.
    async fn devices_changed(&self);
    /// Stores the definition of the service or schedule whose command, with this label, is about to get a volume.
    async fn revision(&self, volume: &str, label: &str) -> Option<rc_scheduler::BlobRef>;
    /// Tells the user about a volume.
    fn report(&self, volume: &str, event: VolumeEvent);
}

/// The command for which a volume needs a device.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct VolumeDemand {
    /// Its requirements, without the volume.
    pub needs: TaskSpec,
    /// It is a service that should run now.
    pub is_service: bool,
    pub(crate) home: Option<DeviceId>,
}

/// News for the user.
#[derive(Clone, Debug)]
pub enum VolumeEvent {
    /// The snapshot with this number was set aside.
    SetAside(u64),
    /// Snapshots or their copies keep failing for this cause; `None` when that is over.
    Failing(Option<String>),
}

#[derive(Clone, Debug, Default)]
struct PicturedDevice {
    /// `None` if it is offline.
    online_as: Option<Incarnation>,
    arch: String,
    condition: DeviceCondition,
    travels: bool,
    /// The volumes whose commands it could run.
    runs: BTreeMap<String, CommandFit>,
}

#[derive(Clone, Copy, Debug, Default)]
struct CommandFit {
    is_full: bool,
    score: u32,
}

/// The volumes whose commands a device could run, without scores.
fn fits(record: &DeviceRecord, demands: &BTreeMap<String, VolumeDemand>) -> BTreeMap<String, CommandFit> {
    let has = &record.capacity;
    let is_coming = |(name, demand): &(&String, &VolumeDemand)| {
        demand.is_service
            && demand.home == Some(record.device)
            && !has.notes.contains_key(&format!("{VOLUME_PREFIX}{name}"))
    };
    let coming = demands.iter().filter(is_coming).count();

    let possible = demands.iter().filter(|(_, demand)| could_run(&demand.needs, record));
    let fit = |demand: &VolumeDemand| {
        // One volume must stay if several wait for the last slot.
        let coming = if demand.home == Some(record.device) { 0 } else { coming };
        CommandFit { is_full: is_full_for(&demand.needs, has, coming), score: 0 }
    };
    possible.map(|(name, demand)| (name.clone(), fit(demand))).collect()
}

/// This device and the others that may store volumes, at one moment.
#[derive(Clone, Debug, Default)]
pub struct ClusterPicture {
    me: PicturedDevice,
    peers: BTreeMap<DeviceId, PicturedDevice>,
    sleeps: u32,
    is_guest: bool,
    /// See [`VolumeSituation::network`].
    pub network: u64,
}

impl ClusterPicture {
    /// Reads it from the scheduler.
    #[must_use]
    pub fn of(view: SchedulerView<'_>, demands: &BTreeMap<String, VolumeDemand>, is_leaving: bool) -> Self {
        let members = view.members();
        let hosts: BTreeSet<_> = members.replica_hosts().collect();
        let pictured = |record: &DeviceRecord, online_as, is_leaving| PicturedDevice {
            online_as,
            arch: record.capacity.arch.clone(),
            condition: condition(&record.capacity.blocked, is_leaving),
            travels: record.capacity.battery_ppm.is_some(),
            runs: fits(record, demands),
        };

        let is_guest = !members.may_serve(view.me());
        let mut peers = BTreeMap::new();
        for peer in view.peers().filter(|peer| !is_guest && members.may_serve(peer.device)) {
            let is_online = matches!(peer.liveness, Liveness::Online | Liveness::NotResponding);
            let online_as = if is_online { peer.incarnation } else { None };
            match peer.record {
                _ if !is_online && members.has_left(peer.device) => {}
                Some(record) if !record.capacity.permissions.contains(VOLUME_CAPABILITY) => {}
                Some(record) => {
                    drop(peers.insert(peer.device, pictured(record, online_as, !hosts.contains(&peer.device))))
                }
                None => drop(peers.insert(peer.device, PicturedDevice::default())),
            }
        }

        // Only the home chooses by scores.
        for (name, demand) in demands.iter().filter(|(_, demand)| demand.home == Some(view.me())) {
            for row in view.plan(&demand.needs).rows {
                let fit = peers.get_mut(&row.device).and_then(|peer| peer.runs.get_mut(name));
                fit.into_iter().for_each(|fit| fit.score = row.total);
            }
        }

        let mut me = pictured(view.own(), Some(view.incarnation()), is_leaving);
        let own = &view.own().capacity;
        // A node that drains for a restart keeps its volumes: a move would stop the commands that it waits for.
        if own.blocked_why.get(&Blocked::Draining).is_some_and(|why| why == rc_scheduler::STOPPING) {
            let mut blocked = own.blocked.clone();
            blocked.remove(&Blocked::Draining);
            me.condition = condition(&blocked, is_leaving);
        }
        Self { me, peers, sleeps: view.sleeps(), is_guest, network: 0 }
    }
}

fn condition(blocked: &BTreeSet<Blocked>, is_leaving: bool) -> DeviceCondition {
    match blocked {
        _ if is_leaving => DeviceCondition::Leaving,
        _ if blocked.contains(&Blocked::Storage) => DeviceCondition::Failing,
        _ if blocked.contains(&Blocked::Draining) => DeviceCondition::Draining,
        _ if blocked.iter().any(|by| *by != Blocked::Busy) => DeviceCondition::Blocked,
        _ => DeviceCondition::Working,
    }
}

/// A device that is online.
#[derive(Debug)]
struct PeerLink {
    since: Instant,
    incarnation: Incarnation,
    is_asked: bool,
    /// When it is due for an exchange.
    due: Option<Instant>,
}

/// The latest picture, with what has happened since the devices came online.
#[derive(Debug, Default)]
pub(crate) struct ClusterMemory {
    picture: ClusterPicture,
    /// `None` before the first picture.
    awake_since: Option<Instant>,
    links: BTreeMap<DeviceId, PeerLink>,
}

impl ClusterMemory {
    /// Takes a new picture. Returns whether this device has slept since the last one.
    pub(crate) fn update(&mut self, picture: Option<ClusterPicture>) -> bool {
        let Some(picture) = picture else {
            self.picture.me.condition = DeviceCondition::Stopping;
            return false;
        };
        let now = Instant::now();
        let has_slept = self.awake_since.is_none() || picture.sleeps != self.picture.sleeps;
        if has_slept {
            self.awake_since = Some(now);
            self.links = BTreeMap::new();
        }

        self.links.retain(|device, _| picture.peers.get(device).is_some_and(|peer| peer.online_as.is_some()));
        for (device, incarnation) in picture.peers.iter().filter_map(|(device, peer)| Some((*device, peer.online_as?)))
        {
            let new = PeerLink { since: now, incarnation, is_asked: false, due: Some(now) };
            match self.links.get_mut(&device) {
                Some(link) if link.incarnation == incarnation => {}
                // A device that begins a new incarnation because it hears of a split has not been away from this one.
                Some(link) if link.incarnation.boots == incarnation.boots => {
                    *link = PeerLink { since: link.since, ..new }
                }
                _ => drop(self.links.insert(device, new)),
            }
        }
        self.picture = picture;
        has_slept
    }

    /// Whether the rules may act: there is a picture, and this device is no guest.
    pub(crate) const fn is_member(&self) -> bool {
        self.awake_since.is_some() && !self.picture.is_guest
    }

    pub(crate) fn online(&self) -> Vec<DeviceId> {
        self.links.keys().copied().collect()
    }

    /// Makes these devices due for an exchange.
    pub(crate) fn owe_news(&mut self, is_meant: impl Fn(DeviceId) -> bool) {
        let links = self.links.iter_mut().filter(|(device, _)| is_meant(**device));
        links.for_each(|(_, link)| link.due = Some(Instant::now()));
    }

    /// Takes the devices that are due for an exchange. Also returns when the next one is.
    pub(crate) fn take_due(&mut self) -> (Vec<DeviceId>, Option<Instant>) {
        let now = Instant::now();
        let due = self.links.iter_mut().filter_map(|(device, link)| link.due.take_if(|at| *at <= now).map(|_| *device));
        (due.collect(), self.links.values().filter_map(|link| link.due).min())
    }

    /// An exchange of all ledgers has ended.
    pub(crate) fn exchanged(&mut self, device: DeviceId, has_worked: bool) {
        if let Some(link) = self.links.get_mut(&device) {
            let waited = link.since.elapsed();
            link.is_asked |= has_worked || waited >= ANSWER_PATIENCE;
            if !has_worked {
                link.due.get_or_insert(Instant::now() + (waited / 4).clamp(RETRY_PAUSE_MIN, RETRY_PAUSE_MAX));
            }
        }
    }

    /// The inputs of the rules for a volume, without its user.
    pub(crate) fn situation(&self, me: DeviceId, volume: &str) -> VolumeSituation {
        let peer = |device: DeviceId, pictured: &PicturedDevice, since: Option<Instant>| {
            let mut peer = VolumePeer::default();
            peer.device = device;
            peer.online_ms = since.map(|since| since.elapsed().as_millis() as u64);
            peer.is_asked = self.links.get(&device).is_some_and(|link| link.is_asked);
            if let Some(fit) = pictured.runs.get(volume) {
                peer.could_run = true;
                peer.is_full = fit.is_full;
                peer.score = fit.score;
            }

            peer.travels = pictured.travels;
            peer.arch.clone_from(&pictured.arch);
            peer.condition = pictured.condition;
            peer
        };
        let since = |device| self.links.get(device).map(|link| link.since);

        let mut here = VolumeSituation::default();
        here.me = peer(me, &self.picture.me, self.awake_since);
        here.peers = self.picture.peers.iter().map(|(device, it)| peer(*device, it, since(device))).collect();
        here.network = self.picture.network;
        here.wall_ms = rc_node_base::clock::now().wall_ms;
        here
    }
}
