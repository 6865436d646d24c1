//! Moves waiting leases from busy devices to idle ones (rule 28a). A coordinator with credits for a device where an
//! attempt could start at once asks for leases back that have long waited elsewhere; the holder, which alone knows what
//! waits, hands them back, and they are leased again. If tasks wait and no device is idle, it reports that the cluster
//! could use another device.

use super::Coordinator;
use super::chooser::DeviceChooser;
use super::offer::LeaseRoom;
use super::place::ASK_MAX;
use crate::core::{LocalContext, PendingWork, Scheduler};
use crate::device::{Blocked, DeviceRecords};
use crate::effect::SchedulerEvent;
use crate::holder::is_blocked;
use crate::id::DeviceId;
use crate::message::MoveOffer;
use crate::placement::{PlacementCandidate, UnmetRequirement, unmet};
use crate::session::PeerSession;
use crate::task::Priority;
use crate::time::{MonoTime, TimeSpan};
use crate::timers::TimerKind;
use alloc::vec::Vec;

/// Interval of the checks while anything waits.
const EVERY: TimeSpan = TimeSpan::from_ms(500);
/// Shortest interval between two reports that a device is missing.
const SAID_EVERY: TimeSpan = TimeSpan::from_secs(60);

/// Schedules a check because leases or tasks of this coordinator may be waiting.
pub(crate) fn watch_waiting(env: &LocalContext, agenda: &mut PendingWork) {
    agenda.set_earlier(TimerKind::Rebalance, env.now() + EVERY);
}

impl Coordinator {
    /// At least how many of the leases that this device granted to a peer wait there, as far as it can tell.
    pub(crate) fn waiting_at(&self, devices: &DeviceRecords, device: DeviceId) -> u32 {
        let Some(record) = devices.get(device) else { return 0 };
        let counted = self.slots_used(record);
        counted.saturating_sub(record.capacity.max_concurrent_tasks).max(counted.min(record.queued_tasks))
    }
}

impl Scheduler {
    /// Checks whether waiting leases can start elsewhere.
    pub(crate) fn rebalance(&mut self) {
        let here = self.holder.waiting_of(self.env.me());
        let peers = self.coordinator.accounts.keys().copied().filter(|device| *device != self.env.me());
        let mut crowded: Vec<_> =
            peers.map(|device| (self.coordinator.waiting_at(&self.devices, device), device)).collect();
        crowded.push((here, self.env.me()));
        crowded.retain(|(waiting, _)| *waiting > 0);
        let queued = self.coordinator.queue.len() > 0;
        if !self.is_disk_healthy() || (crowded.is_empty() && !queued) {
            return;
        }
        watch_waiting(&self.env, &mut self.agenda);
        let waiting = crowded.iter().map(|(waiting, _)| waiting).sum();
        let mut idle = self.chooser().idle_in_hand();
        if idle.is_empty() {
            self.ask_idle(waiting);
            if queued {
                self.report_shortage();
            }
            return;
        }
        // The waiting leases may not fit the first device, so each time another one goes first.
        self.coordinator.moves += 1;
        let first = self.coordinator.moves % idle.len();
        idle.rotate_left(first);
        crowded.sort_unstable_by(|a, b| b.cmp(a));
        let mut moved = false;
        for (to, mut free) in idle {
            for (waits, from) in crowded.iter_mut().filter(|(_, from)| *from != to) {
                let count = free.min(*waits);
                if count == 0 {
                    continue;
                }
                (free, *waits, moved) = (free - count, *waits - count, true);
                self.send_move(*from, MoveOffer { count, to });
            }
        }
        if !moved || self.coordinator.moves.is_multiple_of(2) {
            // A waiting task may need a whole device, or fit none of those with idle slots.
            self.ask_idle(waiting);
        }
    }

    /// Asks some devices that seem idle for credits.
    fn ask_idle(&mut self, waiting: u32) {
        if waiting == 0 {
            return;
        }
        for (device, idle) in self.chooser().idle_unasked().take(ASK_MAX).collect::<Vec<_>>() {
            // Tasks that wait for their first lease go before those that have one.
            self.coordinator.want(&self.env, &mut self.agenda, device, waiting.min(idle), Priority::Background);
        }
    }

    /// Reports that the cluster could use another device, but not all the time.
    fn report_shortage(&mut self) {
        let now = self.env.now();
        if self.coordinator.shortage_reported.is_some_and(|said: MonoTime| now < said + SAID_EVERY) {
            return;
        }
        if let Some(shortage) = self.chooser().shortage() {
            self.coordinator.shortage_reported = Some(now);
            self.agenda.notify(shortage);
        }
    }
}

impl DeviceChooser<'_> {
    /// The devices where an attempt of this coordinator could start at once, with the number of slots.
    fn idle_in_hand(&self) -> Vec<(DeviceId, u32)> {
        let mine = (self.env.me(), self.idle_slots(self.env.me()).min(self.window.local_room()));
        let peers = self.peers.all().iter().filter(|(_, peer)| peer.takes_leases()).map(|(device, _)| {
            let room = self.coordinator.account(*device).credit(self.env.now());
            (*device, room.min(self.idle_slots(*device)))
        });
        core::iter::once(mine).chain(peers).filter(|(_, free)| *free > 0).collect()
    }

    /// The devices that seem idle and have not been asked for credits, with the number of slots.
    fn idle_unasked(&self) -> impl Iterator<Item = (DeviceId, u32)> {
        let room =
            |device: &DeviceId, peer: &PeerSession| self.coordinator.account(*device).room_at(peer, self.env.now());
        let unasked = self.peers.all().iter().filter(move |(device, peer)| room(device, peer) == LeaseRoom::Unknown);
        unasked.map(|(device, _)| (*device, self.idle_slots(*device))).filter(|(_, idle)| *idle > 0)
    }

    /// The idle slots of a device, as far as this one can tell.
    pub(super) fn idle_slots(&self, device: DeviceId) -> u32 {
        let Some(record) = self.devices.get(device) else { return 0 };
        let slots = record.capacity.max_concurrent_tasks;
        let shown = match device == self.env.me() {
            true if is_blocked(self.peers, self.devices) => slots,
            true => self.holder.runs().len() as u32 - self.holder.lent_slots(slots),
            false => record.active_tasks.saturating_add(record.queued_tasks),
        };
        slots.saturating_sub(shown.max(self.coordinator.slots_used(record)))
    }

    /// Tasks have waited for a while although devices fit them, because all of those are overloaded.
    fn shortage(&self) -> Option<SchedulerEvent> {
        let (now, after) = (self.env.now(), self.env.config().move_after);
        let is_busy = |unmet: &_| matches!(unmet, UnmetRequirement::Blocked { by: Blocked::Busy, .. });
        let fits_somewhere = |spec: &_| {
            self.devices.all().any(|record| {
                let may_run = self.peers.members().may_run(record.device);
                unmet(spec, &PlacementCandidate { may_run, ..PlacementCandidate::new(record) }).iter().all(is_busy)
            })
        };
        let waits = self.coordinator.queue.heads().filter_map(|task| {
            let entry = self.store.get(task)?;
            let wait = now.since(entry.seen().waiting());
            (wait > after && fits_somewhere(entry.spec())).then_some(wait)
        });
        let wait = waits.max()?;
        let heads = self.coordinator.queue.heads();
        let fitting = heads.filter(|task| self.store.get(*task).is_some_and(|entry| fits_somewhere(entry.spec())));
        let waiting = fitting.map(|task| self.coordinator.queue.len_behind(task)).sum();
        Some(SchedulerEvent::AddDevice { waiting, wait })
    }
}
