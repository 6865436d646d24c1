//! Skips slow devices when faster ones would finish sooner (rule 22c): a device gets no task that the others would
//! complete, together with all queued work of at least that length, before it does. Durations are estimated from past
//! attempts; a wrong estimate costs time and nothing else.

use super::Coordinator;
use super::chooser::DeviceChooser;
use super::offer::{DeviceOffer, LeaseRoom};
use super::place::ASK_PATIENCE;
use crate::device::{Blocked, DeviceRecord};
use crate::id::{DeviceId, TaskId};
use crate::placement::{FetchEstimates, UnmetRequirement, fits, unmet};
use crate::queue::{DevicePace, TaskClass};
use crate::store::RecordStore;
use crate::task::{Priority, TaskSpec};
use crate::time::TimeSpan;
use alloc::vec::Vec;

/// No task is held back longer than this, whatever its estimated duration.
const HELD_MAX: TimeSpan = TimeSpan::from_secs(600);
/// Work that a device is given beyond its slots: enough to go on with while the end of an attempt is in flight to the
/// coordinator and to its disk.
const AHEAD: TimeSpan = TimeSpan::from_ms(200);
/// An attempt that has run longer than expected is assumed to go on for this fraction of its run time.
const MORE: u64 = 4;
/// With more attempts than this on a device, they are not examined one by one: all its slots count as free when the
/// work it was given is done.
const EACH_MAX: u32 = 64;

/// Slots that become free at the same time.
struct SlotGroup {
    count: u32,
    wait: u64,
    /// How long the task would run in one of them.
    takes: u64,
}

impl Coordinator {
    /// The tasks with an open lease of this device to `device`.
    fn leased_to(&self, device: DeviceId) -> impl Iterator<Item = TaskId> {
        self.leased.range((device, TaskId([0; 16]))..=(device, TaskId([0xff; 16]))).map(|((_, task), _)| *task)
    }

    /// The expected duration of all these leases.
    fn work_at(&self, device: DeviceId) -> u64 {
        self.account(device).work().0
    }

    /// Whether so many of them are for tasks of at least this priority.
    fn has_leases(&self, store: &RecordStore, device: DeviceId, count: u32, priority: Priority) -> bool {
        let is_ahead = |task: &TaskId| store.get(*task).is_some_and(|entry| entry.spec().priority >= priority);
        self.leased_to(device).filter(is_ahead).take(count as usize).count() == count as usize
    }
}

impl DeviceChooser<'_> {
    /// Removes the devices that should not be given this task now.
    pub(super) fn skip_slow_devices(
        &self,
        task: TaskId,
        class: TaskClass,
        fetches: &FetchEstimates,
        offers: &mut [DeviceOffer<'_>],
    ) {
        let Some(entry) = self.store.get(task) else { return };
        let (queue, runs, now) = (&self.coordinator.queue, &self.coordinator.runs, self.env.now());
        let spec = entry.spec();
        // A single task that has just come takes any free core: somebody may be waiting for it.
        let is_single = spec.batch.is_none() && !queue.may_go_last(task, ASK_PATIENCE, now);
        if is_single && !(runs.speeds().matter_for(spec) && queue.may_go_last(task, TimeSpan::ZERO, now)) {
            return;
        }
        let takes_any_core = is_single && !self.env.is_bulk_command(spec);
        if spec.batch.is_some() {
            self.skip_busy_devices(spec.priority, offers);
        }
        let Some(usual) = runs.usual(&entry.spec().task_type, now) else { return };
        if !offers.iter().any(|offer| offer.room.may_be()) {
            return;
        }
        // The work of all devices while the slowest does one task: if more tasks are left, there is enough for
        // everybody.
        let paces: Vec<DevicePace> = offers.iter().map(|offer| self.next_pace(spec, offer)).collect();
        let (Some(fastest), Some(slowest)) = (paces.iter().min(), paces.iter().max()) else { return };
        let meanwhile =
            offers.iter().zip(&paces).map(|(offer, pace)| slowest.relative_throughput(*pace, slots_of(offer)));
        let left = queue.worth(usual, runs, now);
        if meanwhile.fold(0, u64::saturating_add) < left {
            return;
        }
        // Only now for tasks outside a batch: the more devices have room, the likelier is one that has the task's type
        // warm.
        self.skip_busy_devices(entry.spec().priority, offers);
        // Examining all running attempts is costly, and among equally fast devices a free one finishes first anyway.
        if !offers.iter().zip(&paces).any(|(offer, pace)| offer.room.may_be() && pace.is_slower_than(*fastest)) {
            return;
        }
        let (mut slots, mut ends) = (Vec::<SlotGroup>::new(), Vec::with_capacity(offers.len()));
        for (offer, pace) in offers.iter().zip(&paces) {
            let first = slots.len();
            if !offer.avoid && fits_when_free(spec, offer) {
                self.add_slots(offer, *pace, usual, &mut slots);
            }
            if let Some(fetch) = fetches.of(offer.candidate.record.device) {
                slots[first..].iter_mut().for_each(|slots| slots.wait += fetch.time.min(HELD_MAX).0);
            }
            ends.push(slots[first..].iter().map(|slots: &SlotGroup| slots.wait + slots.takes).min());
        }
        let done_before = |end: u64| {
            let of = |slots: &SlotGroup| u64::from(slots.count) * (end.saturating_sub(slots.wait + 1) / slots.takes);
            slots.iter().map(of).fold(0, u64::saturating_add)
        };
        let mut in_order: Vec<_> = ends.iter().flatten().copied().collect();
        in_order.sort_unstable();
        let Some(late) = in_order.get(in_order.partition_point(|end| done_before(*end) < left)) else { return };
        let held = queue.held_since(class).map_or(TimeSpan::ZERO, |since| now.since(since));
        for (offer, end) in offers.iter_mut().zip(ends) {
            let is_exempt = takes_any_core && offer.candidate.active_tasks() < cores_of(offer.candidate.record);
            if !is_exempt && end.is_some_and(|end| end >= *late && held.0 < HELD_MAX.0.min(end)) {
                offer.room = LeaseRoom::No;
            }
        }
    }

    /// The pace of one more task on a device.
    pub(super) fn next_pace(&self, spec: &TaskSpec, offer: &DeviceOffer<'_>) -> DevicePace {
        self.pace_among(spec, offer.candidate.record, offer.candidate.active_tasks().saturating_add(1))
    }

    /// The pace of a task on a device that has so many tasks. More tasks than cores slow each other down.
    pub(super) fn pace_among(&self, spec: &TaskSpec, record: &DeviceRecord, tasks: u32) -> DevicePace {
        let runs = &self.coordinator.runs;
        let pace = runs.pace(&spec.task_type, record.device);
        let running = tasks.min(record.capacity.max_concurrent_tasks);
        if runs.speeds().matter_for(spec) { pace.crowded(running, cores_of(record)) } else { pace }
    }

    /// Removes devices that have enough queued work of at least this priority.
    fn skip_busy_devices(&self, priority: Priority, offers: &mut [DeviceOffer<'_>]) {
        for offer in offers.iter_mut().filter(|offer| offer.room == LeaseRoom::Yes) {
            let (device, slots) = (offer.candidate.record.device, slots_of(offer));
            let most = AHEAD.0 * u64::from(slots);
            if self.coordinator.counted_at(device).0 >= slots
                && self.coordinator.work_at(device) > most
                && self.coordinator.has_leases(self.store, device, slots, priority)
            {
                offer.room = LeaseRoom::No;
            }
        }
    }

    /// Adds the slots of a device that this coordinator has or may get, for a task of the usual duration given.
    fn add_slots(&self, offer: &DeviceOffer<'_>, pace: DevicePace, usual: TimeSpan, all: &mut Vec<SlotGroup>) {
        let (now, device, slots) = (self.env.now(), offer.candidate.record.device, slots_of(offer));
        let runs = &self.coordinator.runs;
        let takes = pace.takes(usual).0.max(1);
        let counted = self.coordinator.counted_at(device).0;
        let room = match offer.room {
            LeaseRoom::Yes if device == self.env.me() => self.window.local_room(),
            LeaseRoom::Yes => self.coordinator.account(device).credit(now),
            LeaseRoom::Asked | LeaseRoom::Unknown => self.idle_slots(device),
            LeaseRoom::Full | LeaseRoom::No => 0,
        };
        let idle = room.min(slots.saturating_sub(counted));
        if idle > 0 {
            all.push(SlotGroup { count: idle, wait: 0, takes });
        }
        if counted > slots.min(EACH_MAX) {
            let busy = counted.min(slots);
            all.push(SlotGroup { count: busy, wait: self.coordinator.work_at(device) / u64::from(busy.max(1)), takes });
            return;
        }
        let leased = self.coordinator.leased_to(device);
        all.extend(leased.filter_map(|task| {
            let entry = self.store.get(task)?;
            let ran = now.since(entry.seen().lease()).0;
            let takes_all = pace.takes(runs.usual(&entry.spec().task_type, now)?).0;
            Some(SlotGroup { count: 1, wait: takes_all.saturating_sub(ran).max(ran / MORE), takes })
        }));
    }
}

/// Whether a task fits a device once the tasks that overload it (rule 28b) have ended.
fn fits_when_free(spec: &TaskSpec, offer: &DeviceOffer<'_>) -> bool {
    let is_overload = |unmet: &_| matches!(unmet, UnmetRequirement::Blocked { by: Blocked::Busy, .. });
    fits(spec, &offer.candidate)
        || offer.candidate.record.capacity.blocked.contains(&Blocked::Busy)
            && unmet(spec, &offer.candidate).iter().all(is_overload)
}

/// The whole cores of a device; as many as it has slots if it does not say.
fn cores_of(record: &DeviceRecord) -> u32 {
    record.capacity.cpu_cores_milli.map_or(record.capacity.max_concurrent_tasks, |milli| milli / 1_000).max(1)
}

const fn slots_of(offer: &DeviceOffer<'_>) -> u32 {
    offer.candidate.record.capacity.max_concurrent_tasks
}
