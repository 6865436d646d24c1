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
use crate::task::{Priority, TaskSpec};
use crate::time::TimeSpan;
use crate::timers::TimerKind;
use alloc::vec::Vec;

/// Interval of the checks while anything waits.
const CHECK_EVERY: TimeSpan = TimeSpan::from_ms(500);
/// Shortest interval between two reports that a device is missing.
const REPORT_EVERY: TimeSpan = TimeSpan::from_secs(60);

/// A device on which leases of this coordinator wait. Ordered by their number.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct CrowdedDevice {
    waiting: u32,
    device: DeviceId,
}

/// A device on which attempts could start at once.
struct IdleDevice {
    device: DeviceId,
    slots: u32,
}

/// Schedules a check because leases or tasks of this coordinator may be waiting.
pub(crate) fn watch_waiting(env: &LocalContext, agenda: &mut PendingWork) {
    agenda.set_earlier(TimerKind::Rebalance, env.now() + CHECK_EVERY);
}

impl Coordinator {
    /// A lower bound on the number of this device's leases that wait on a peer, as far as this device can tell.
    pub(crate) fn waiting_at(&self, devices: &DeviceRecords, device: DeviceId) -> u32 {
        let Some(record) = devices.get(device) else { return 0 };
        let counted = self.slots_used(record);
        // Leases beyond the device's slots must be waiting. The device's record may show that more of them are.
        counted.saturating_sub(record.capacity.max_concurrent_tasks).max(counted.min(record.queued_tasks))
    }
}

impl Scheduler {
    /// Checks whether waiting leases can start elsewhere.
    pub(crate) fn rebalance(&mut self) {
        let mut crowded = self.crowded_devices();
        let queued = self.coordinator.queue.len() > 0;
        if !self.is_disk_healthy() || (crowded.is_empty() && !queued) {
            return;
        }

        watch_waiting(&self.env, &mut self.agenda);
        let waiting = crowded.iter().map(|crowded| crowded.waiting).sum();
        let mut idle = self.chooser().idle_with_credits();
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
        for IdleDevice { device: to, slots: mut free } in idle {
            for from in crowded.iter_mut().filter(|from| from.device != to) {
                let count = free.min(from.waiting);
                if count == 0 {
                    continue;
                }
                free -= count;
                from.waiting -= count;
                moved = true;
                self.send_move(from.device, MoveOffer { count, to });
            }
        }

        // Every second pass asks further devices even if leases were recalled.
        if !moved || self.coordinator.moves.is_multiple_of(2) {
            // The holders may hand nothing back: a task may need a whole device, or fit none of the idle ones known so far.
            self.ask_idle(waiting);
        }
    }

    /// The devices on which leases of this coordinator wait, this device included.
    fn crowded_devices(&self) -> Vec<CrowdedDevice> {
        let me = self.env.me();
        let peers = self.coordinator.accounts.keys().copied().filter(|device| *device != me);
        let mut crowded: Vec<_> = peers
            .map(|device| CrowdedDevice { waiting: self.coordinator.waiting_at(&self.devices, device), device })
            .collect();
        crowded.push(CrowdedDevice { waiting: self.holder.waiting_of(me), device: me });
        crowded.retain(|crowded| crowded.waiting > 0);
        crowded
    }

    /// Asks some devices that seem idle for credits.
    fn ask_idle(&mut self, waiting: u32) {
        if waiting == 0 {
            return;
        }
        for IdleDevice { device, slots } in self.chooser().idle_unasked().take(ASK_MAX).collect::<Vec<_>>() {
            // The lowest priority, so that tasks which wait for their first lease get the credits first.
            self.coordinator.want(&self.env, &mut self.agenda, device, waiting.min(slots), Priority::Background);
        }
    }

    /// Reports that the cluster could use another device, at most once in [`REPORT_EVERY`].
    fn report_shortage(&mut self) {
        let now = self.env.now();
        if self.coordinator.shortage_reported.is_some_and(|reported| now < reported + REPORT_EVERY) {
            return;
        }
        if let Some(shortage) = self.chooser().shortage() {
            self.coordinator.shortage_reported = Some(now);
            self.agenda.notify(shortage);
        }
    }
}

impl DeviceChooser<'_> {
    /// The idle devices for which this coordinator has credits, this device included.
    fn idle_with_credits(&self) -> Vec<IdleDevice> {
        let me = self.env.me();
        let own = IdleDevice { device: me, slots: self.idle_slots(me).min(self.window.local_room()) };
        let peers = self.peers.all().iter().filter(|(_, peer)| peer.takes_leases()).map(|(&device, _)| {
            let credits = self.coordinator.account(device).credit(self.env.now());
            IdleDevice { device, slots: credits.min(self.idle_slots(device)) }
        });
        core::iter::once(own).chain(peers).filter(|idle| idle.slots > 0).collect()
    }

    /// The devices that seem idle and have not been asked for credits.
    fn idle_unasked(&self) -> impl Iterator<Item = IdleDevice> {
        self.peers
            .all()
            .iter()
            .filter(|(device, peer)| {
                self.coordinator.account(**device).room_at(peer, self.env.now()) == LeaseRoom::Unknown
            })
            .map(|(&device, _)| IdleDevice { device, slots: self.idle_slots(device) })
            .filter(|idle| idle.slots > 0)
    }

    /// The idle slots of a device, as far as this one can tell.
    pub(super) fn idle_slots(&self, device: DeviceId) -> u32 {
        let Some(record) = self.devices.get(device) else { return 0 };
        let slots = record.capacity.max_concurrent_tasks;
        let shown = if device != self.env.me() {
            record.active_tasks.saturating_add(record.queued_tasks)
        } else if is_blocked(self.peers, self.devices) {
            slots
        } else {
            self.holder.claimed_slots(slots)
        };
        slots.saturating_sub(shown.max(self.coordinator.slots_used(record)))
    }

    /// The event to report if tasks have waited for a while because all devices that fit them are overloaded.
    fn shortage(&self) -> Option<SchedulerEvent> {
        let queue = &self.coordinator.queue;
        let long_waits = queue.heads().filter_map(|task| {
            let entry = self.store.get(task)?;
            let wait = self.env.now().since(entry.seen().waiting());
            (wait > self.env.config().move_after && self.fits_but_for_load(entry.spec())).then_some(wait)
        });
        let wait = long_waits.max()?;

        let fitting = queue
            .heads()
            .filter(|task| self.store.get(*task).is_some_and(|entry| self.fits_but_for_load(entry.spec())));
        let waiting = fitting.map(|task| queue.len_behind(task)).sum();
        Some(SchedulerEvent::AddDevice { waiting, wait })
    }

    /// Whether a task would fit some device if no device were overloaded.
    fn fits_but_for_load(&self, spec: &TaskSpec) -> bool {
        let is_busy = |unmet: &_| matches!(unmet, UnmetRequirement::Blocked { by: Blocked::Busy, .. });
        self.devices.all().any(|record| {
            let may_run = self.peers.members().may_run(record.device);
            unmet(spec, &PlacementCandidate { may_run, ..PlacementCandidate::new(record) }).iter().all(is_busy)
        })
    }
}
