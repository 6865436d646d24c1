//! Keeps a slot that becomes free for a more urgent task (rule 28d). A device takes more work ahead the shorter earlier
//! tasks were, but the work that it took may turn out to be long.

use super::LeaseHolder;
use super::hand_back::order_inputs;
use super::share::CapacityClaim;
use crate::core::{LocalContext, Scheduler};
use crate::id::DeviceId;
use crate::placement::{PlacementCandidate, fits};
use crate::task::Priority;
use crate::time::{MonoTime, TimeSpan};
use crate::timers::TimerKind;
use alloc::vec::Vec;
use core::cmp::Reverse;

/// How long a slot is kept. That is enough for the credit to reach the coordinator and for its lease to come back, even
/// with a slow Wi-Fi and slow disks.
const KEPT_FOR: TimeSpan = TimeSpan::from_ms(500);
/// A kept slot comes with one credit for every this many attempts that ended in the last second.
const RATE_PER_CREDIT: u32 = 8;

/// A free slot in which no less urgent lease starts.
#[derive(Clone, Copy, Debug)]
pub(super) struct KeptSlot {
    /// The coordinator that has the more urgent task.
    pub(super) coordinator: DeviceId,
    priority: Priority,
    pub(super) until: MonoTime,
    /// How many tasks this device may still lease to itself; 0 if the slot is kept for another coordinator.
    own_leases_left: u32,
    /// Whether this device has leased itself a task, and that lease is not on disk yet.
    leased: bool,
}

/// The coordinators for which a slot may be kept.
#[derive(Clone, Copy, PartialEq)]
enum Claimants {
    All,
    /// This device's own tasks have turned out to run elsewhere.
    OnlyOthers,
}

impl LeaseHolder {
    /// Whether a slot is kept here for this device's own tasks of this priority.
    pub(crate) fn is_slot_kept_here(&self, env: &LocalContext, priority: Priority) -> bool {
        let now = env.now();
        self.credits.kept.iter().any(|slot| slot.own_leases_left > 0 && priority >= slot.priority && now < slot.until)
    }

    /// Notes that this device has leased a task to itself.
    pub(crate) fn leased_here(&mut self) {
        if let Some(slot) = self.credits.kept.iter_mut().find(|slot| slot.own_leases_left > 0) {
            slot.own_leases_left -= 1;
            slot.leased = true;
        }
    }
}

impl Scheduler {
    /// Keeps the slot of an attempt that has ended if a coordinator wants room for a task that is more urgent than the
    /// leases that wait here.
    pub(super) fn keep_slot(&mut self) {
        self.keep_slot_for(Claimants::All);
    }

    fn keep_slot_for(&mut self, claimants: Claimants) {
        // A cheap test first: nearly always, no task is more urgent than the least urgent lease that waits here.
        let Some(least) = self.holder.queue.least_urgent() else { return };
        let most_urgent = self.coordinator.queue().most_urgent().max(self.holder.credits.most_urgent());
        if most_urgent.is_none_or(|most| most <= least) {
            return;
        }

        let now = self.env.now();
        let slots = self.devices.own().capacity.max_concurrent_tasks;
        self.holder.credits.kept.retain(|slot| now < slot.until);
        if self.window().size() == 0 || self.holder.busy_slots(slots) + self.holder.credits.kept.len() as u32 >= slots {
            return;
        }

        let order = order_inputs(&self.env, &self.devices, &self.coordinator);
        let Some(next) = self.holder.queue.next(&order) else { return };
        let mut claims = self.window().claims();
        claims.retain(|claim| {
            claim.priority > next.priority && (claimants == Claimants::All || claim.who != self.env.me())
        });
        // Equally urgent coordinators take turns in the order of their ids: those after `last` come first, because
        // `false` sorts before `true`.
        let last = self.holder.credits.last_kept_for;
        let first = claims.into_iter().min_by_key(|claim| (Reverse(claim.priority), claim.who <= last, claim.who));
        let Some(CapacityClaim { who: coordinator, priority, needs, .. }) = first else { return };

        // A kept slot stands idle for a round trip, which is long compared with short tasks. So a device that completes
        // many of them grants several leases at once.
        let leases = needs.min(self.holder.credits.rate(now) / RATE_PER_CREDIT).max(1);
        let own_leases_left = if coordinator == self.env.me() { leases } else { 0 };
        let slot = KeptSlot { coordinator, priority, until: now + KEPT_FOR, own_leases_left, leased: false };
        self.holder.credits.kept.push(slot);
        self.holder.credits.last_kept_for = coordinator;
        if coordinator != self.env.me() {
            self.holder.grant_kept(&self.env, &mut self.agenda, coordinator, leases);
        }
    }

    /// Whether the remaining free slots are kept for tasks more urgent than this. Also gives up the kept slots that are
    /// no longer needed, and sets a timer for when the next one expires.
    pub(super) fn are_slots_kept_from(&mut self, priority: Priority) -> bool {
        if self.holder.credits.kept.is_empty() {
            return false;
        }
        self.drop_needless_kept_slots(priority);

        let kept = self.holder.credits.kept.iter().filter(|slot| slot.priority > priority);
        let slots = self.devices.own().capacity.max_concurrent_tasks;
        let are_kept = self.holder.busy_slots(slots) + kept.clone().count() as u32 >= slots;
        if are_kept && let Some(until) = kept.map(|slot| slot.until).min() {
            self.agenda.set_earlier(TimerKind::Recall, until);
        }
        are_kept
    }

    /// Stops keeping the slots whose time is over, or that this device no longer needs for its own tasks. `priority`
    /// belongs to the lease that would start next.
    fn drop_needless_kept_slots(&mut self, priority: Priority) {
        let waits_for_answer = self.waits_for_answer_above(priority);
        let now = self.env.now();
        let me = self.env.me();
        let is_needed =
            |slot: &KeptSlot| now < slot.until && (slot.coordinator != me || slot.leased || waits_for_answer);
        let needless: Vec<_> = self.holder.credits.kept.extract_if(.., |slot| !is_needed(slot)).collect();

        for slot in needless {
            if slot.coordinator == me {
                // Another coordinator may have an urgent task for the slot.
                self.keep_slot_for(Claimants::OnlyOthers);
            } else {
                // The coordinator must ask again before another slot is kept for it.
                self.holder.credits.forget_want(slot.coordinator);
                let window = self.window().size();
                self.holder.take_back_kept_credits(&self.env, &mut self.agenda, window, slot.coordinator);
            }
        }
    }

    /// Whether a more urgent task of this device that could run here waits for the answer of a better device.
    fn waits_for_answer_above(&self, priority: Priority) -> bool {
        let here = PlacementCandidate::new(self.devices.own());
        let order = order_inputs(&self.env, &self.devices, &self.coordinator);
        let asking = self.coordinator.queue().asking_above(priority, &order);
        asking.iter().any(|asking| self.store.get(asking.task).is_some_and(|entry| fits(entry.spec(), &here)))
    }

    /// Stops keeping a slot for a coordinator, because its lease has arrived.
    pub(super) fn fill_kept_slot(&mut self, coordinator: DeviceId, priority: Priority) {
        let Some(index) = self.holder.credits.kept.iter().position(|slot| slot.coordinator == coordinator) else {
            return;
        };
        let slot = self.holder.credits.kept.remove(index);
        if coordinator != self.env.me() {
            if priority < slot.priority {
                // Coordinators lease their most urgent tasks first, so this coordinator has no more urgent task.
                self.holder.credits.lower_want(coordinator, priority);
            }
            let window = self.window().size();
            self.holder.take_back_kept_credits(&self.env, &mut self.agenda, window, coordinator);
        }
    }
}
