//! Places waiting tasks: each goes to the device with the best score among those with room. Room is a credit that the
//! device granted (rule 28), so stale gossip cannot overload anyone; if the best device has not been asked for credits,
//! it is asked first.

use super::account::GrantOutcome;
use super::chooser::DeviceChooser;
use super::faults::UNNAMED;
use super::offer::{DeviceOffer, LeaseRoom};
use super::{Coordinator, FETCH_MIN, watch_waiting};
use crate::core::{LocalContext, PendingWork, Scheduler};
use crate::device::DeviceRecords;
use crate::id::{DeviceId, TaskId};
use crate::message::{CreditGrant, CreditRequest, PeerMessage};
use crate::placement::{
    PickedDevice, PlacementCandidate, ResourceSupply, ScoreAdjustments, fits, fits_soon, pick_adjusted, score,
};
use crate::queue::{OrderInputs, QueueHead, StuckReason, TaskClass};
use crate::record::{LeaseEnd, RefusalGrounds, ReleaseReason};
use crate::replication::rendezvous;
use crate::store::{RecordEntry, RecordStore};
use crate::task::{Priority, TaskSpec};
use crate::time::TimeSpan;
use crate::timers::TimerKind;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::cmp::Reverse;

/// How long an unanswered request for credits delays a task that would best go there.
pub(super) const ASK_PATIENCE: TimeSpan = TimeSpan::from_ms(100);
/// Most devices asked for credits at once: a task must not cost more messages the more devices there are.
pub(super) const ASK_MAX: usize = 8;
/// Devices asked for a single task; the second may have room when the best has none.
const ASK_MIN: usize = 2;
/// When a full device is asked again, if it has not offered credits by itself.
pub(super) const ASK_AGAIN: TimeSpan = TimeSpan::from_secs(1);

/// The decision about a waiting task.
enum PlacementDecision {
    /// Lease a task to a device: the waiting one, or another of its batch whose data is there. `fetch` is the time
    /// that the data takes.
    Lease { task: TaskId, device: DeviceId, score_ppm: u32, fetch: TimeSpan },
    /// Ask devices for credits.
    Ask {
        /// Devices that have not been asked, the best first.
        devices: Vec<DeviceId>,
        /// How many others answered that they are full.
        full: usize,
        /// The device whose answer the task waits for; nothing changes before it answers or times out.
        why: StuckReason,
    },
    /// No device that fits may have room.
    Wait(StuckReason),
}

impl Coordinator {
    /// Withdraws the request for credits. The device forgets that this one asked, so it is asked again as soon as there
    /// is a task for it.
    fn want_none(&mut self, env: &LocalContext, agenda: &mut PendingWork, device: DeviceId) {
        self.account_mut(device).ask_none(env.now());
        agenda.send(device, PeerMessage::Want(CreditRequest { count: 0, priority: Priority::Background }));
    }

    /// Asks a device for credits for `count` leases.
    pub(super) fn want(
        &mut self,
        env: &LocalContext,
        agenda: &mut PendingWork,
        device: DeviceId,
        count: u32,
        priority: Priority,
    ) {
        self.account_mut(device).ask(priority, env.now());
        agenda.send(device, PeerMessage::Want(CreditRequest { count, priority }));
    }

    /// Handles a device's answer about how many leases it accepts from this coordinator.
    pub(crate) fn handle_grant(
        &mut self,
        env: &LocalContext,
        agenda: &mut PendingWork,
        from: DeviceId,
        grant: CreditGrant,
    ) {
        let now = env.now();
        let until = env.now() + env.config().credit_ttl;
        let account = self.account_mut(from);
        let GrantOutcome { is_lower, ask_again_at } = account.grant(grant.limit, now, until);
        let counted = account.leases;
        if let Some(again) = ask_again_at {
            agenda.set_earlier(TimerKind::Place, again);
        }

        if grant.limit <= counted {
            self.full.insert(from);
        } else {
            self.full.remove(&from);
        }
        self.changed_devices.insert(from);
        self.recheck_copies();

        if is_lower && counted <= grant.limit {
            // Unused credits are being recalled, and no lease that relies on them is in flight.
            self.full.remove(&from);
            self.want_none(env, agenda, from);
        }
    }

    /// A line of the queue is stuck when its first task cannot be placed. Unsticks the lines for which something may have
    /// changed. `room` is how many more leases this device accepts of its own.
    fn look_again(&mut self, store: &RecordStore, devices: &DeviceRecords, room: u32) {
        let previous_room = core::mem::replace(&mut self.room_here, room);
        if room > previous_room {
            self.changed_devices.insert(devices.own().device);
        }
        let changed = core::mem::take(&mut self.changed_devices);
        if core::mem::take(&mut self.recheck_all) {
            return self.queue.unstick_all();
        }
        if self.queue.len() == 0 || changed.is_empty() {
            return;
        }

        let records: Vec<_> =
            changed.iter().filter_map(|device| devices.get(*device)).map(PlacementCandidate::new).collect();
        self.queue.unstick(
            |device| changed.contains(&device),
            |task| store.get(task).is_none_or(|entry| records.iter().any(|record| fits(entry.spec(), record))),
        );
    }
}

impl Scheduler {
    /// Leases the commands that run beside a replica of a service. They share its slot, and so need no credit (rule 33j).
    fn place_beside(&mut self) {
        for task in core::mem::take(&mut self.coordinator.beside) {
            if !self.coordinator.queue.contains(task) {
                continue;
            }
            let Some(entry) = self.store.get(task) else { continue };
            let candidates = self.chooser().offers(task).into_iter().map(|offer| offer.candidate);
            if let Some(best) = crate::placement::pick(task, entry.spec(), candidates) {
                self.lease(task, best.device, 0);
                self.settle_dirty();
            } else {
                self.coordinator.beside.insert(task);
            }
        }
    }

    /// Places waiting tasks until none can be placed.
    pub(crate) fn place(&mut self) {
        if !self.is_disk_healthy() {
            return;
        }

        self.place_beside();
        self.place_queued();
        self.place_copies();
        self.take_over_late_work();

        if self.coordinator.queue.len() > 0 {
            self.borrow_slots();
            watch_waiting(&self.env, &mut self.agenda);
        } else if self.coordinator.copies.is_empty()
            && self.coordinator.takeovers.watched().is_empty()
            && !self.coordinator.full.is_empty()
        {
            // Credits that the full devices might offer now would be wasted.
            for device in core::mem::take(&mut self.coordinator.full) {
                if self.peers.is_up(device) {
                    self.coordinator.want_none(&self.env, &mut self.agenda, device);
                }
            }
        }
    }

    /// Works through the queue, until each of its lines is empty or has to wait.
    fn place_queued(&mut self) {
        // This device's room can grow without anything having ended: a lease that waited may have started.
        let room = if self.coordinator.queue.len() == 0 { 0 } else { self.window().local_room() };
        self.coordinator.look_again(&self.store, &self.devices, room);
        let supply = if self.coordinator.queue.is_demanding() {
            self.chooser().largest_supply()
        } else {
            ResourceSupply::default()
        };

        loop {
            let order = OrderInputs { now: self.env.now(), runs: &self.coordinator.runs, supply };
            let Some(QueueHead { class, task, priority }) = self.coordinator.queue.next(&order) else { break };

            // If no device has room, no task needs to be checked.
            let room = if self.holder.is_slot_kept_here(&self.env, priority) {
                LeaseRoom::Yes
            } else {
                self.chooser().any_room(priority)
            };
            if !matches!(room, LeaseRoom::Yes | LeaseRoom::Unknown) {
                let again = if room == LeaseRoom::Asked { ASK_PATIENCE } else { ASK_AGAIN };
                self.agenda.set_earlier(TimerKind::Place, self.env.now() + again);
                break;
            }

            let decision = self.chooser().choose(class, task, priority);
            match decision {
                PlacementDecision::Lease { task, device, score_ppm, fetch } => {
                    if fetch >= FETCH_MIN {
                        let has_slot = self.devices.get(device).is_some_and(|record| {
                            self.coordinator.slots_used(record) < record.capacity.max_concurrent_tasks
                        });
                        self.coordinator.transfers.add(self.env.now(), device, task, fetch, has_slot);
                    }
                    self.lease(task, device, score_ppm);
                    if device == self.env.me() {
                        self.holder.leased_here();
                    }
                    self.settle_dirty();
                }
                PlacementDecision::Ask { devices, full, why } => {
                    self.coordinator.queue.stick(class, why, self.env.now());
                    self.agenda.set_earlier(TimerKind::Place, self.env.now() + ASK_PATIENCE);
                    // One device is asked for each waiting task. If devices were full, others probably are too, so at least
                    // twice as many are asked as were full.
                    let waiting = self.coordinator.queue.line_len(class);
                    let devices_max = waiting.max(2 * full).clamp(ASK_MIN, ASK_MAX);
                    let count = self.coordinator.queue.len_for(class) as u32;
                    for device in devices.into_iter().take(devices_max) {
                        self.coordinator.want(&self.env, &mut self.agenda, device, count, priority);
                    }
                }
                PlacementDecision::Wait(why) => {
                    self.coordinator.queue.stick(class, why, self.env.now());
                    self.agenda.set_earlier(TimerKind::Place, self.env.now() + ASK_AGAIN);
                }
            }
        }
    }
}

impl DeviceChooser<'_> {
    /// The largest supply of each resource that any device has to spare.
    fn largest_supply(&self) -> ResourceSupply {
        let available = self.devices.all().filter(|record| record.capacity.blocked.is_empty());
        available
            .map(|record| ResourceSupply::of(&record.capacity))
            .fold(ResourceSupply::default(), ResourceSupply::max)
    }

    /// Decides about the task at the head of a line.
    fn choose(&self, class: TaskClass, task: TaskId, priority: Priority) -> PlacementDecision {
        let Some(entry) = self.store.get(task) else {
            return PlacementDecision::Wait(StuckReason { answer_of: None, fits_here: false });
        };
        let spec = entry.spec();

        let mut offers = self.online_offers(task, spec, priority);
        let fetches = self.fetches(entry, &offers);
        self.await_devices_with_data(class, &fetches, &mut offers);
        self.skip_slow_devices(task, class, &fetches, &mut offers);
        self.skip_devices_without_loan(entry, &mut offers);
        let adjustments = self.adjustments(spec, &fetches);
        let held_for = self.reserve_for_more_urgent(&mut offers, priority);

        let here = offers.iter().find(|offer| offer.candidate.record.device == self.env.me());
        let fits_here = here.is_some_and(|offer| fits(spec, &offer.candidate) && !offer.avoid);
        let Some(best) = pick_among(task, &offers, adjustments, |offer| offer.room.may_be()) else {
            return self.ask_full_devices(spec, &offers, priority, StuckReason { answer_of: None, fits_here });
        };

        let best_offer = offers.iter().find(|offer| offer.candidate.record.device == best.device);
        if best_offer.is_some_and(|offer| offer.room == LeaseRoom::Yes) {
            return self.lease_to(class, task, best, adjustments);
        }

        // A lease that was handed back because it waited goes where it can start at once.
        let can_start = |offer: &DeviceOffer<'_>| {
            offer.room == LeaseRoom::Yes && self.idle_slots(offer.candidate.record.device) > 0
        };
        if was_refused_as_busy(entry)
            && let Some(idle) = pick_among(task, &offers, adjustments, can_start)
        {
            return self.lease_to(class, task, idle, adjustments);
        }

        // The best device has granted no credit yet. It is not worth waiting for if its score is probably out of date:
        // - A device has answered that it is full. Other coordinators see the same scores, and fill the same devices.
        // - The cluster is large, so that records are updated rarely (rule 19c), and many devices have granted credits.
        // The best device with a credit then gets the task, unless it is slower or further from the task's data.
        let full = offers.iter().filter(|offer| offer.room == LeaseRoom::Full).count();
        if (full > 0 || (self.peers.is_large() && count_with_credits(spec, &offers) >= ASK_MAX))
            && let Some(with_credit) = pick_among(task, &offers, adjustments, |offer| offer.room == LeaseRoom::Yes)
            && adjustments.of(with_credit.device) >= adjustments.of(best.device)
        {
            return self.lease_to(class, task, with_credit, adjustments);
        }

        // The task does not take credits elsewhere while the best device may have room, so only that device's answer
        // matters. If its credits are reserved for more urgent tasks, the answer that these tasks wait for matters.
        let answer_of = held_for.get(&best.device).copied().or((full == 0).then_some(best.device));
        let devices = devices_to_ask(task, offers, adjustments, best.device, full);
        PlacementDecision::Ask { devices, full, why: StuckReason { answer_of, fits_here } }
    }

    /// The offers of the devices that are online. A device with objections is avoided only while a better one fits,
    /// even a busy one.
    fn online_offers(&self, task: TaskId, spec: &TaskSpec, priority: Priority) -> Vec<DeviceOffer<'_>> {
        let mut offers = self.offers(task);
        // The first offer is this device's own.
        if self.holder.is_slot_kept_here(self.env, priority)
            && let Some(here) = offers.first_mut()
        {
            here.room = LeaseRoom::Yes;
        }
        offers.retain(|offer| offer.candidate.reachable);

        if offers.iter().any(|offer| offer.avoid) {
            // If the last holder has named better devices, these count even while they are overloaded or install software.
            let counts = if offers.iter().any(|offer| offer.against & UNNAMED != 0) { fits_soon } else { fits };
            let least = offers.iter().filter(|offer| counts(spec, &offer.candidate)).map(|offer| offer.against).min();
            for offer in &mut offers {
                offer.avoid = least.is_some_and(|least| offer.against > least);
            }
        }
        offers
    }

    /// The decision when no device has room. A full device keeps its next free slot for the most urgent task that it
    /// knows of (rule 28d), so it is asked again if it knows only of less urgent ones.
    fn ask_full_devices(
        &self,
        spec: &TaskSpec,
        offers: &[DeviceOffer<'_>],
        priority: Priority,
        why: StuckReason,
    ) -> PlacementDecision {
        let mut devices = Vec::new();
        for offer in offers.iter().filter(|offer| offer.room == LeaseRoom::Full && !offer.avoid) {
            let device = offer.candidate.record.device;
            if self.coordinator.account(device).was_asked_below(priority) && fits(spec, &offer.candidate) {
                devices.push(device);
            }
        }

        if devices.is_empty() {
            PlacementDecision::Wait(why)
        } else {
            PlacementDecision::Ask { full: devices.len(), devices, why }
        }
    }

    /// The decision for the head of a line once its device is chosen.
    fn lease_to(
        &self,
        class: TaskClass,
        head: TaskId,
        to: PickedDevice,
        adjustments: ScoreAdjustments<'_>,
    ) -> PlacementDecision {
        let device = to.device;
        let ScoreAdjustments { spec, speeds, fetches } = adjustments;
        if fetches.of(device).is_some()
            && let Some(task) = self.task_with_data_at(class, device)
        {
            let score_ppm = to.terms.total() + speeds.bonus(spec, device);
            return PlacementDecision::Lease { task, device, score_ppm, fetch: TimeSpan::ZERO };
        }

        let score_ppm = adjustments.shown_total(device, to.terms);
        PlacementDecision::Lease { task: head, device, score_ppm, fetch: fetches.time(device) }
    }

    /// Reserves credits for more urgent tasks that wait for an answer of their best device, because they need the
    /// credits if that device is full. Returns the devices whose credits are all reserved, each with the device whose
    /// answer decides.
    fn reserve_for_more_urgent(
        &self,
        offers: &mut [DeviceOffer<'_>],
        priority: Priority,
    ) -> BTreeMap<DeviceId, DeviceId> {
        let order =
            OrderInputs { now: self.env.now(), runs: &self.coordinator.runs, supply: ResourceSupply::default() };
        let asking = self.coordinator.queue.asking_above(priority, &order);
        let mut held = BTreeMap::new();
        if asking.is_empty() {
            return held;
        }

        for offer in offers.iter_mut().filter(|offer| offer.room == LeaseRoom::Yes) {
            let device = offer.candidate.record.device;
            let candidate = PlacementCandidate::new(offer.candidate.record);
            let waiting: Vec<_> = asking.iter().filter(|head| self.task_fits(head.task, &candidate)).collect();
            let credits = if device == self.env.me() {
                // This device accepts no work beyond its slots after a long task was leased to it.
                self.window.local_room().min(self.idle_slots(device))
            } else {
                self.coordinator.account(device).credit(self.env.now())
            };
            if let Some(first) = waiting.first()
                && waiting.iter().map(|head| head.len).sum::<usize>() >= credits as usize
            {
                offer.room = LeaseRoom::Asked;
                held.insert(device, first.of);
            }
        }
        held
    }

    /// Whether a task has a record here, and fits a device.
    pub(super) fn task_fits(&self, task: TaskId, candidate: &PlacementCandidate<'_>) -> bool {
        self.store.get(task).is_some_and(|entry| fits(entry.spec(), candidate))
    }
}

/// The best of the eligible devices that are not avoided.
fn pick_among(
    task: TaskId,
    offers: &[DeviceOffer<'_>],
    adjustments: ScoreAdjustments<'_>,
    is_eligible: impl Fn(&DeviceOffer<'_>) -> bool,
) -> Option<PickedDevice> {
    let eligible = offers.iter().filter(|offer| !offer.avoid && is_eligible(offer));
    pick_adjusted(task, eligible.map(|offer| offer.candidate), adjustments)
}

/// The number of devices to which a task could be leased at once.
fn count_with_credits(spec: &TaskSpec, offers: &[DeviceOffer<'_>]) -> usize {
    offers.iter().filter(|offer| offer.room == LeaseRoom::Yes && !offer.avoid && fits(spec, &offer.candidate)).count()
}

/// Whether a busy device has handed back the task's latest lease.
fn was_refused_as_busy(entry: &RecordEntry) -> bool {
    entry.record().resolve().closed.is_some_and(|closed| {
        matches!(closed.close, LeaseEnd::Released(ReleaseReason::Refused { grounds: RefusalGrounds::Busy, .. }))
    })
}

/// The devices that fit a task and have not been asked for credits, in the order in which to ask them. `full` devices
/// have answered that they are full.
fn devices_to_ask(
    task: TaskId,
    mut offers: Vec<DeviceOffer<'_>>,
    adjustments: ScoreAdjustments<'_>,
    best: DeviceId,
    full: usize,
) -> Vec<DeviceId> {
    let ScoreAdjustments { spec, fetches, .. } = adjustments;
    offers.retain(|offer| offer.room == LeaseRoom::Unknown && fits(spec, &offer.candidate));

    if full > 0 && fetches.is_empty() {
        // The order is specific to the task, or all coordinators would ask the same devices next.
        offers.sort_by_cached_key(|offer| {
            let device = offer.candidate.record.device;
            Reverse((adjustments.of(device), rendezvous(device, task)))
        });
    } else {
        offers.sort_by_cached_key(|offer| {
            let device = offer.candidate.record.device;
            (device != best, Reverse(adjustments.net_total(device, score(spec, &offer.candidate))), device)
        });
    }
    offers.iter().map(|offer| offer.candidate.record.device).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::effect::Effect;
    use crate::time::MonoTime;

    #[test]
    fn unused_credits_are_returned_when_they_are_recalled() {
        let (me, peer) = (DeviceId([1; 16]), DeviceId([2; 16]));
        let (env, mut agenda) = (LocalContext::of_test(me, MonoTime(1)), PendingWork::default());
        let mut coordinator = Coordinator::default();
        coordinator.handle_grant(&env, &mut agenda, peer, CreditGrant { limit: 3 });
        assert_eq!(agenda.take_effects(), []);
        coordinator.handle_grant(&env, &mut agenda, peer, CreditGrant { limit: 1 });
        let none = PeerMessage::Want(CreditRequest { count: 0, priority: Priority::Background });
        assert_eq!(agenda.take_effects(), [Effect::Send { to: peer, message: none }]);
    }
}
