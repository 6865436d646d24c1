//! Decides with which devices this one exchanges heartbeats in a large cluster: with its neighbours on a ring, and with
//! those that it has business with. It believes that the others live until another device says otherwise (rule 19a).

use super::{PeerLiveness, PeerSession, PeerSessions};
use crate::core::{LocalContext, PendingWork, Scheduler};
use crate::id::{DeviceId, Incarnation, TaskId};
use crate::message::{GoneDevices, PeerMessage};
use crate::record::Fact;
use crate::replication::rendezvous;
use crate::store::{RecordEntry, RecordStore};
use crate::time::{MonoTime, TimeSpan};
use crate::timers::TimerKind;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::mem;

/// How long a device that another one asks about has time for an echo.
const PROBE: TimeSpan = TimeSpan::from_ms(200);
/// The largest factor between a rare period and a stretched one.
const RARER_MAX: u64 = 8;

/// Derived from the number of devices that are not lost.
#[derive(Clone, Debug)]
pub(super) struct NeighbourRing {
    /// A device came or went since the neighbours were determined.
    pub(super) is_stale: bool,
    /// Every two devices exchange heartbeats.
    is_small: bool,
    /// The factor by which periods are longer than in a small cluster.
    stretch: u64,
}

impl Default for NeighbourRing {
    fn default() -> Self {
        Self { is_stale: true, is_small: true, stretch: 1 }
    }
}

impl PeerSessions {
    /// Whether this device exchanges heartbeats with a peer of its own accord.
    pub(super) fn beats_with(&self, device: DeviceId) -> bool {
        self.get(device).is_some_and(|peer| peer.beats)
    }

    /// Whether there are so many devices that periods are stretched.
    pub(crate) const fn is_large(&self) -> bool {
        self.ring.stretch > 1
    }

    /// The period of something that is done with or for every other device. It grows with their number, so that each
    /// device has the same to do.
    pub(crate) const fn stretched(&self, period: TimeSpan) -> TimeSpan {
        TimeSpan(period.0 * self.ring.stretch)
    }

    /// A period times the rare factor (rule 19a), for messages that even idle devices send to all others. In a large
    /// cluster, a device then receives about one of them in each `period`.
    pub(crate) fn rarely(&self, period: TimeSpan) -> TimeSpan {
        TimeSpan(self.stretched(period).0 * self.ring.stretch.min(RARER_MAX))
    }

    /// Whether members of a large cluster have just come for the first time, and others are still unknown.
    fn is_gathering(&self, now: MonoTime) -> bool {
        now < self.sync.gathers_until && self.by_id.values().any(|peer| peer.life == PeerLiveness::Unknown)
    }

    /// An answer of long ago says nothing about now.
    pub(super) fn forget_probe(&mut self, device: DeviceId, now: MonoTime) {
        let slack = self.slack();
        if let Some(peer) = self.by_id.get_mut(&device)
            && peer.probed.is_some_and(|since| now >= since + PROBE + slack)
        {
            peer.probed = None;
        }
    }

    /// The other devices that are not lost.
    fn alive(&self) -> impl Iterator<Item = DeviceId> {
        let alive = self.by_id.iter().filter(|(_, peer)| !matches!(peer.life, PeerLiveness::Lost { .. }));
        alive.map(|(device, _)| *device).filter(|device| !self.members.has_left(*device))
    }

    /// The devices beside this one on the ring: so many on each side.
    fn beside(&self, reach: usize) -> BTreeSet<DeviceId> {
        let mut ring: Vec<_> =
            self.alive().chain([self.me]).map(|device| rendezvous(device, TaskId::default())).collect();
        ring.sort_unstable();
        let count = ring.len();
        let at = ring.iter().position(|(_, device)| *device == self.me).unwrap_or(0);
        let beside = (1..=reach.min(count - 1)).flat_map(|step| [(at + step) % count, (at + count - step) % count]);
        beside.map(|at| ring[at].1).collect()
    }

    /// Determines the neighbours if a device came or went. Returns the new ones that have not been heard lately.
    fn find_neighbours(&mut self, env: &LocalContext, agenda: &mut PendingWork) -> Vec<DeviceId> {
        if !mem::take(&mut self.ring.is_stale) {
            return Vec::new();
        }

        let all = env.config().all_beat_up_to;
        let reach = env.config().neighbours;
        let alive = self.alive().count();
        self.ring.is_small = alive <= all;
        self.ring.stretch = (alive / all.max(1)).max(1) as u64;
        let beside = if self.ring.is_small { BTreeSet::new() } else { self.beside(reach) };

        let mut new = Vec::new();
        for (device, peer) in &mut self.by_id {
            let is_neighbour = self.ring.is_small || beside.contains(device);
            if !mem::replace(&mut peer.is_neighbour, is_neighbour) && is_neighbour {
                new.push(*device);
            }
        }

        let now = env.now();
        let isolated = env.config().isolated;
        let dead = env.config().dead;
        new.retain(|device| {
            self.wait_for_beats(env, agenda, *device);
            let unheard = |peer: &&mut PeerSession| peer.session && now.since(peer.echoed) >= isolated;
            let Some(peer) = self.by_id.get_mut(device).filter(unheard) else { return false };
            // It may have been gone for as long as the device that stood between the two, and gets less time.
            peer.hear(MonoTime(now.0.saturating_sub(isolated.0)));
            agenda.set(TimerKind::Silence(*device), now + TimeSpan(dead.0 - isolated.0));
            true
        });
        new
    }

    /// Something is under way with a peer: exchanges heartbeats with it, at least once.
    pub(crate) fn expect_beats(&mut self, env: &LocalContext, agenda: &mut PendingWork, device: DeviceId) {
        if !self.ring.is_small {
            self.wait_for_beats(env, agenda, device);
        }
    }

    fn wait_for_beats(&mut self, env: &LocalContext, agenda: &mut PendingWork, device: DeviceId) {
        let now = env.now();
        let beat = env.config().beat;
        let isolated = env.config().isolated;
        let Some(peer) = self.by_id.get_mut(&device).filter(|peer| peer.session) else { return };
        if !mem::replace(&mut peer.beats, true) {
            // Nothing was expected of it until now.
            peer.hear(now);
            agenda.set(TimerKind::Silence(device), now + isolated);
        }
        if agenda.deadline(TimerKind::Beat(device)).is_none() {
            agenda.set(TimerKind::Beat(device), now + beat);
        }
    }

    /// The devices that are asked must be heard until they have answered.
    pub(super) fn expect_answers(&mut self, env: &LocalContext, agenda: &mut PendingWork) {
        self.awaited().into_iter().for_each(|device| self.expect_beats(env, agenda, device));
    }

    /// Whether this device might act differently on an open task because another one is gone or back.
    pub(super) fn is_at_stake(&self, store: &RecordStore, device: DeviceId) -> bool {
        let names = |task: &TaskId| {
            store.get(*task).is_some_and(|entry| {
                entry.replica_set().contains(&device)
                    || entry.replicas().expected().any(|other| other == device)
                    || entry.record().facts().any(|fact| match fact {
                        Fact::Submitted(submitted) => submitted.by == device,
                        Fact::Leased(lease) => lease.by == device || lease.to == device,
                        _ => false,
                    })
            })
        };
        self.get(device).is_some_and(|peer| peer.is_neighbour) || store.open().iter().any(names)
    }

    /// Doubts the losses of which this device was only told, if it would act on a task because of them. Returns whether
    /// there are any. `is_disk_healthy` tells whether this device's own disk works.
    fn doubt_hearsay(&mut self, task: TaskId, entry: &RecordEntry, is_disk_healthy: bool) -> bool {
        if !self.sync.done {
            return false;
        }

        let state = entry.record().resolve();
        if entry.is_accepted_here()
            || state.committed.is_some()
            || self.coordinator_of(task, entry, &state, is_disk_healthy) != Some(self.me)
        {
            return false;
        }

        let mut named: Vec<_> = entry.acceptors().collect();
        named.extend(entry.replicas().expected());
        named.extend(state.lease.into_iter().chain(state.copy).flat_map(|lease| [lease.by, lease.to]));
        if entry.spec().idempotency_key.is_some() {
            named.extend(entry.replica_set());
        }

        let mut asks = false;
        for device in named {
            if let Some(peer) = self.by_id.get_mut(&device)
                && !peer.asked
                && let PeerLiveness::Lost { confirmed, .. } = &mut peer.life
            {
                *confirmed = false;
                asks = true;
            }
        }
        asks
    }

    /// Tells all devices which ones are certainly gone, so that those with nothing at stake need not ask.
    pub(super) fn tell_gone(&self, agenda: &mut PendingWork, gone: &[(DeviceId, Incarnation, bool)]) {
        if self.ring.is_small {
            return;
        }
        for proven in [false, true] {
            let devices: Vec<_> =
                gone.iter().filter(|(.., was)| *was == proven).map(|(device, inc, _)| (*device, *inc)).collect();
            if devices.is_empty() {
                continue;
            }
            for to in self.up() {
                agenda.send(to, PeerMessage::Gone(GoneDevices { devices: devices.clone(), proven }));
            }
        }
    }
}

impl Scheduler {
    /// Determines the neighbours if a device came or went.
    pub(crate) fn find_neighbours(&mut self) {
        for unheard in self.peers.find_neighbours(&self.env, &mut self.agenda) {
            self.beat(unheard, false);
        }
    }

    /// Sends a beat if there is still a reason to; returns whether there is.
    pub(super) fn beat_or_rest(&mut self, to: DeviceId) -> bool {
        self.find_neighbours();
        let goes_on = self.peers.get(to).is_some_and(|peer| peer.is_neighbour) || self.has_business_with(to);
        self.peer_mut(to).beats = goes_on;
        if goes_on {
            self.beat(to, false);
        } else {
            self.agenda.clear(TimerKind::Beat(to));
            self.agenda.clear(TimerKind::Silence(to));
        }
        goes_on
    }

    /// Whether anything is under way with a peer for which one of the two could wait in vain.
    fn has_business_with(&self, device: DeviceId) -> bool {
        self.coordinator.counted_at(device).0 > 0
            || self.holder.runs().count_of(device) > 0
            || self.replication.is_open(device)
            || self.peers.is_asked(device)
    }

    /// Before this device acts on a task in place of one of which it was only told that it is gone, it asks the others
    /// itself (rule 20).
    pub(crate) fn ask_in_place_of_others(&mut self, task: TaskId) {
        if self.peers.ring.is_small {
            return;
        }
        let is_disk_healthy = self.is_disk_healthy();
        if self.store.get(task).is_some_and(|entry| self.peers.doubt_hearsay(task, entry, is_disk_healthy)) {
            self.begin_sync();
        }
    }

    /// Whether this device hears another one that a third has lost; `None` until that is certain.
    pub(super) fn hears(&mut self, device: DeviceId) -> Option<bool> {
        let now = self.env.now();
        let isolated = self.env.config().isolated;
        if device == self.env.me() {
            return Some(true);
        }

        let Some(peer) = self.peers.get(device).filter(|peer| peer.life == PeerLiveness::Up) else {
            return Some(false);
        };
        if !peer.session || peer.beats && now >= peer.heard + isolated + self.peers.slack() {
            // Silent for so long that it may be dead: a device that is a moment behind must not object for that reason.
            return None;
        }
        if self.peers.ring.is_small || now < peer.echoed + isolated + self.peers.slack() {
            return Some(true);
        }

        match peer.probed {
            Some(since) if peer.echoed >= since => Some(true),
            // Echoes are late while a large cluster connects. The asker's beats cause another look.
            Some(_) if self.peers.is_gathering(now) => None,
            Some(since) if now >= since + PROBE + self.peers.slack() => Some(false),
            Some(_) => None,
            None => {
                self.peer_mut(device).probed = Some(now);
                self.beat(device, false);
                self.agenda.set(TimerKind::Probe(device), now + PROBE);
                None
            }
        }
    }

    /// Handles the news that devices are gone.
    pub(crate) fn handle_gone(&mut self, gone: GoneDevices) {
        for (device, inc) in gone.devices {
            let Some(peer) = self.peers.get(device).filter(|peer| peer.inc <= Some(inc)) else { continue };
            let proven = match peer.life {
                PeerLiveness::Vetoed { .. } => continue,
                PeerLiveness::Up | PeerLiveness::Unknown => {
                    self.lose_without_asking(device, gone.proven);
                    gone.proven
                }
                PeerLiveness::Lost { proven, .. } => proven || gone.proven,
            };
            let peer = self.peer_mut(device);
            peer.life = PeerLiveness::Lost { proven, confirmed: true };
            peer.declare_dead(Some(inc));
            self.dirty_open();
        }
    }
}
