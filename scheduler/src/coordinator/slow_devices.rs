//! Skips slow devices when faster ones would finish sooner (rule 22c). A device does not get a task if, in the time that it
//! would need, the other devices could complete this task and all queued tasks that are at least as long. Durations are
//! estimated from past attempts; a wrong estimate costs time and nothing else.
//!
//! Without this rule, the last task of a job goes to the first free slot, and the whole job waits for a slow device. Suppose
//! that a task takes 10 s on a laptop with one slot, and 45 s on a phone, and that both are idle. The laptop completes four
//! tasks before the phone would complete one. With five tasks left, the phone gets one, and the job ends after 45 s instead of
//! 50 s. With four left, the phone is skipped, and the job ends after 40 s.

use super::Coordinator;
use super::chooser::DeviceChooser;
use super::faults::traits_of;
use super::offer::{DeviceOffer, LeaseRoom};
use super::place::{ASK_AGAIN, ASK_PATIENCE};
use super::transfers::{FETCH_MIN, PlannedTransfer};
use crate::device::{Blocked, DeviceRecord};
use crate::id::{DeviceId, TaskId};
use crate::placement::{FetchEstimates, UnmetRequirement, fits, unmet};
use crate::queue::{DevicePace, TaskClass};
use crate::reservation::Reservation;
use crate::store::{RecordEntry, RecordStore};
use crate::task::{JobPlace, Priority, TaskSpec};
use crate::time::TimeSpan;
use alloc::vec::Vec;

/// No task is held back longer than this, whatever its estimated duration.
const HELD_MAX: TimeSpan = TimeSpan::from_secs(600);
/// Work that a device is given beyond its slots: enough to go on with while the end of an attempt is in flight to the
/// coordinator and to its disk.
const AHEAD: TimeSpan = TimeSpan::from_ms(200);
/// An attempt that has run longer than expected is assumed to go on for its run time so far, divided by this.
const OVERDUE_DIVISOR: u64 = 4;
/// With more attempts than this on a device, they are not examined one by one: all its slots count as free when the
/// work it was given is done.
const EXAMINED_LEASES_MAX: u32 = 64;

/// Shorter tasks are counted in fractions of the task that is placed; this is the denominator.
const PARTS: u64 = 64;

/// The waiting work, measured in tasks like the one that is placed.
struct WorkLeft {
    /// The tasks that take about as long or longer, including the task that is placed.
    alike: u64,
    /// The commands of its job with smaller inputs, in [`PARTS`].
    shorter: u64,
}

/// Slots that become free at the same time.
struct SlotGroup {
    count: u32,
    /// The time until they are free, microseconds.
    wait: u64,
    /// How long the task would run in one of them.
    takes: u64,
}

/// When the slots of all devices would complete a task. Times are microseconds from now.
struct SlotForecast {
    slots: Vec<SlotGroup>,
    /// For each offer, the earliest end of the task on its device; `None` if the task gets no slot there.
    ends: Vec<Option<u64>>,
}

impl SlotForecast {
    /// The work that all slots together complete before `end`, if each task counts as `parts`.
    fn done_before(&self, end: u64, parts: u64) -> u64 {
        let by_group = self.slots.iter().map(|group| {
            let per_slot = end.saturating_sub(group.wait + 1).saturating_mul(parts) / group.takes;
            per_slot.saturating_mul(group.count.into())
        });
        by_group.fold(0, u64::saturating_add)
    }

    /// The earliest entry of `ends` that is too late: all the work that is left would be done before it. A device that
    /// would complete the task then or later only delays the job. `None` if every device is needed.
    fn first_late_end(&self, left: &WorkLeft) -> Option<u64> {
        // Shorter tasks fill the gaps that the others leave.
        let all_parts = left.alike.saturating_mul(PARTS).saturating_add(left.shorter);
        let is_needed = |end: &u64| self.done_before(*end, 1) < left.alike || self.done_before(*end, PARTS) < all_parts;

        let mut ends: Vec<_> = self.ends.iter().flatten().copied().collect();
        ends.sort_unstable();
        ends.get(ends.partition_point(is_needed)).copied()
    }
}

impl Coordinator {
    /// The tasks with an open lease of this device to `device`, whose commands have not ended.
    pub(super) fn leased_to(&self, device: DeviceId) -> impl Iterator<Item = TaskId> {
        let open = self.leased.range((device, TaskId([0; 16]))..=(device, TaskId([0xff; 16])));
        open.map(|((_, task), _)| *task).filter(move |task| self.takeovers.delivers_since(device, *task).is_none())
    }

    /// The expected duration of the open leases to a device, microseconds.
    fn work_at(&self, device: DeviceId) -> u64 {
        self.account(device).work().0
    }

    /// Whether at least `count` of the leases to a device are for tasks of at least this priority.
    fn has_leases(&self, store: &RecordStore, device: DeviceId, count: u32, priority: Priority) -> bool {
        let is_ahead = |task: &TaskId| store.get(*task).is_some_and(|entry| entry.spec().priority >= priority);
        self.leased_to(device).filter(is_ahead).take(count as usize).count() == count as usize
    }
}

impl DeviceChooser<'_> {
    /// Marks the devices that should not be given this task now as having no room.
    ///
    /// Busy devices, which have enough queued work, are skipped in three passes:
    /// 1. For every task: the busy devices to which data is on its way.
    /// 2. For a task of a batch or a `map`: all busy devices.
    /// 3. For any other task: all busy devices, but only near the end of the work.
    pub(super) fn skip_slow_devices(
        &self,
        task: TaskId,
        class: TaskClass,
        fetches: &FetchEstimates,
        offers: &mut [DeviceOffer<'_>],
    ) {
        let Some(entry) = self.store.get(task) else { return };
        let Coordinator { queue, runs, .. } = self.coordinator;
        let now = self.env.now();
        let spec = entry.spec();
        let traits = traits_of(self.env, entry);
        self.skip_late_devices(entry, class, offers);

        // A single task takes any free core: somebody may be waiting for it. It counts as single if it is in no batch, until
        // it has waited for `ASK_PATIENCE` and no less urgent task is queued (`may_go_last` checks both).
        let is_single = spec.batch.is_none() && !queue.may_go_last(task, ASK_PATIENCE, now);
        let fetches_matter = offers.iter().any(|offer| fetches.time(offer.candidate.record.device) >= FETCH_MIN)
            && traits.is_job_command;

        // Pass 1.
        self.skip_busy_devices(entry, fetches, offers, |device| self.coordinator.transfers.go_to(device));

        if is_single {
            // Even a single task is kept from slow devices if transfers or speeds make a difference. It need not have
            // waited for that, but no less urgent task may be queued.
            let devices_differ = fetches_matter || runs.speeds().matter_for(spec);
            let may_be_held_back = devices_differ && queue.may_go_last(task, TimeSpan::ZERO, now);
            if !may_be_held_back {
                return;
            }
        }

        let takes_any_core = is_single && !traits.is_job_command;
        // The task's place in a job that its client submits bit by bit, as `map` does.
        let place = traits.awaited;
        if spec.batch.is_some() || place.is_some() {
            // Pass 2.
            self.skip_busy_devices(entry, fetches, offers, |_| true);
        }
        let Some(usual) = self.coordinator.usual_time(entry, now) else { return };
        if !offers.iter().any(|offer| offer.room.may_be()) {
            return;
        }

        // If more tasks are left than all devices complete while the slowest does one, there is enough work for every
        // device.
        let paces: Vec<DevicePace> = offers.iter().map(|offer| self.next_pace(spec, offer)).collect();
        let (Some(fastest), Some(slowest)) = (paces.iter().min(), paces.iter().max()) else { return };
        let done_meanwhile =
            offers.iter().zip(&paces).map(|(offer, pace)| slowest.relative_throughput(*pace, slots_of(offer)));
        let left = self.work_left(entry, class, place, usual);
        let tasks_left = left.alike.saturating_add(left.shorter / PARTS);
        if !fetches_matter && done_meanwhile.fold(0, u64::saturating_add) < tasks_left {
            return;
        }

        // Pass 3: few tasks are left. Until now, busy devices stayed candidates for a task outside a batch or a `map`,
        // because one of them may have run this type of task lately, which placement prefers.
        self.skip_busy_devices(entry, fetches, offers, |_| true);
        // Examining all running attempts is costly, and among equally fast devices a free one finishes first anyway.
        if !fetches_matter
            && !offers.iter().zip(&paces).any(|(offer, pace)| offer.room.may_be() && pace.is_slower_than(*fastest))
        {
            return;
        }

        let forecast = self.forecast(spec, fetches, offers, &paces, usual);
        let Some(late) = forecast.first_late_end(&left) else { return };
        let held = queue.held_since(class).map_or(TimeSpan::ZERO, |since| now.since(since));
        // A task is not held back for longer than it would take on the slow device: the estimate was wrong then.
        let may_hold_longer = |takes_there: TimeSpan| held < takes_there.min(HELD_MAX);
        for (offer, end) in offers.iter_mut().zip(forecast.ends) {
            let is_exempt = takes_any_core && offer.candidate.active_tasks() < cores_of(offer.candidate.record);
            let is_too_slow = end.is_some_and(|end| end >= late && may_hold_longer(TimeSpan(end)));
            if is_too_slow && !is_exempt {
                offer.room = LeaseRoom::No;
            }
        }
    }

    /// Estimates when each device would complete a task of the duration `usual`. `paces` has one entry for each offer.
    fn forecast(
        &self,
        spec: &TaskSpec,
        fetches: &FetchEstimates,
        offers: &[DeviceOffer<'_>],
        paces: &[DevicePace],
        usual: TimeSpan,
    ) -> SlotForecast {
        let backlog = self.coordinator.transfers.backlog(self.env.now());
        let mut slots = Vec::new();
        let mut ends = Vec::with_capacity(offers.len());

        for (offer, pace) in offers.iter().zip(paces) {
            let first = slots.len();
            if !offer.avoid && fits_when_free(spec, offer) {
                self.add_slots(spec, offer, *pace, usual, &mut slots);
            }
            let fetch = fetches.time(offer.candidate.record.device).0;
            if fetch > 0 {
                for group in &mut slots[first..] {
                    group.wait = group.wait.max(backlog.0 + fetch);
                }
            }
            ends.push(slots[first..].iter().map(|group| group.wait + group.takes).min());
        }
        SlotForecast { slots, ends }
    }

    /// The work that waits in the queue or with the client, beside a task that takes the time `own` (rule 22f).
    fn work_left(&self, entry: &RecordEntry, class: TaskClass, place: Option<JobPlace>, own: TimeSpan) -> WorkLeft {
        let Coordinator { queue, runs, .. } = self.coordinator;
        let now = self.env.now();
        let task_type = &entry.spec().task_type;
        // The duration of a task with this input size, in units of which `own` has `PARTS`.
        let parts = |size| runs.usual_for(task_type, size, now).unwrap_or(own).0.saturating_mul(PARTS) / own.0.max(1);

        // The queue is measured in the usual time of this type, so each queued task of the type counts as one, whatever its
        // input. Those with smaller inputs are then moved from `alike` to `shorter`, each with its share of `own`.
        let usual_of_type = runs.usual(task_type, now).unwrap_or(own);
        let mut left = WorkLeft { alike: queue.worth(usual_of_type, runs, now), shorter: 0 };
        for (size, count) in queue.smaller_lines(class) {
            left.alike = left.alike.saturating_sub(count);
            left.shorter += count * parts(size).min(PARTS);
        }

        // The client has said how many tasks follow this one, and how much smaller their inputs are. Some of them may be
        // in the queue already, so the two counts are not added: the larger one applies.
        if let Some(JobPlace { following, smaller_by, .. }) = place {
            let each = parts(entry.coordinated().size().less(smaller_by));
            if smaller_by == 0 || each >= PARTS {
                left.alike = left.alike.max(following.saturating_add(1));
            } else {
                // The other tasks in `alike` may be among those that follow, and must not count again as shorter ones.
                let announced = following.saturating_mul(each);
                let counted_as_alike = left.alike.saturating_sub(1).saturating_mul(PARTS);
                left.shorter = left.shorter.max(announced.saturating_sub(counted_as_alike));
            }
        }
        left
    }

    /// The pace of one more task on a device.
    pub(super) fn next_pace(&self, spec: &TaskSpec, offer: &DeviceOffer<'_>) -> DevicePace {
        self.pace_among(spec, offer.candidate.record, offer.candidate.active_tasks().saturating_add(1))
    }

    /// The pace of a task on a device that has `tasks` tasks. More tasks than cores slow each other down.
    pub(super) fn pace_among(&self, spec: &TaskSpec, record: &DeviceRecord, tasks: u32) -> DevicePace {
        let runs = &self.coordinator.runs;
        let pace = runs.pace(&spec.task_type, record.device);
        let running = tasks.min(record.capacity.max_concurrent_tasks);
        if runs.speeds().matter_for(spec) { pace.crowded(running, cores_of(record)) } else { pace }
    }

    /// Whether the data of a task should leave now, to be there when a slot becomes free (rule 28f).
    fn is_fetch_due(&self, entry: &RecordEntry, offer: &DeviceOffer<'_>, fetch: TimeSpan) -> bool {
        // The data leaves ahead by the time of its transfer, plus the interval at which a full device is asked again. The
        // limit stays below half of `overrun`, after which a holder returns a lease that still waits.
        let lead_max = self.env.config().overrun.0 / 3;
        let lead = (fetch.0 + ASK_AGAIN.0).min(lead_max);
        fetch >= FETCH_MIN
            && self.coordinator.transfers.backlog(self.env.now()) <= fetch
            && traits_of(self.env, entry).is_job_command
            && self
                .slot_waits(offer.candidate.record.device, self.next_pace(entry.spec(), offer))
                .iter()
                .any(|wait| *wait <= lead)
    }

    /// Marks devices as having no room if they have enough queued work of at least this task's priority. Only the devices
    /// for which `is_checked` holds are looked at.
    fn skip_busy_devices(
        &self,
        entry: &RecordEntry,
        fetches: &FetchEstimates,
        offers: &mut [DeviceOffer<'_>],
        is_checked: impl Fn(DeviceId) -> bool,
    ) {
        for offer in offers.iter_mut().filter(|offer| offer.room == LeaseRoom::Yes) {
            let device = offer.candidate.record.device;
            let slots = slots_of(offer);
            let most = AHEAD.0 * u64::from(slots);
            if is_checked(device)
                && self.coordinator.slots_used(offer.candidate.record) >= slots
                && (self.coordinator.work_at(device) > most || self.coordinator.transfers.go_to(device))
                && self.coordinator.has_leases(self.store, device, slots, entry.spec().priority)
                && !self.is_fetch_due(entry, offer, fetches.time(device))
            {
                offer.room = LeaseRoom::No;
            }
        }
    }

    /// Adds the slots of a device that this coordinator has or may get, for a task of the usual duration given.
    fn add_slots(
        &self,
        spec: &TaskSpec,
        offer: &DeviceOffer<'_>,
        pace: DevicePace,
        usual: TimeSpan,
        all: &mut Vec<SlotGroup>,
    ) {
        let now = self.env.now();
        let device = offer.candidate.record.device;
        let slots = Reservation::of(spec).slots_on(&offer.candidate.record.capacity);
        let takes = pace.takes(usual).0.max(1);
        let counted = self.coordinator.slots_used(offer.candidate.record);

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

        // With more leases than slots, some have not started. Only a transfer records which ones; without any, `slot_waits`
        // would take them all for running.
        let are_starts_unknown = counted > slots && !self.coordinator.transfers.go_to(device);
        if counted > EXAMINED_LEASES_MAX || are_starts_unknown {
            let busy = counted.min(slots);
            all.push(SlotGroup { count: busy, wait: self.coordinator.work_at(device) / u64::from(busy.max(1)), takes });
            return;
        }
        all.extend(self.slot_waits(device, pace).into_iter().map(|wait| SlotGroup { count: 1, wait, takes }));
    }

    /// For each slot that this coordinator uses on a device, the time until it is free.
    fn slot_waits(&self, device: DeviceId, pace: DevicePace) -> Vec<u64> {
        let now = self.env.now();
        let mut waits = Vec::new();
        let mut queued = Vec::new();
        for task in self.coordinator.leased_to(device) {
            let Some(entry) = self.store.get(task) else { continue };
            let Some(usual) = self.coordinator.usual_time(entry, now) else { continue };
            let takes = pace.takes(usual).0;
            let transfer = self.coordinator.transfers.get(device, task);
            // The start lies in the future while the data is on its way, and is `None` while the lease waits for a slot.
            match transfer.map_or(Some(entry.seen().lease()), PlannedTransfer::command_starts) {
                Some(start) => {
                    let ran = now.since(start + entry.seen().suspended_for()).0;
                    let remaining = takes.saturating_sub(ran).max(ran / OVERDUE_DIVISOR);
                    waits.push(start.since(now).0 + remaining);
                }
                None => queued.push(takes),
            }
        }

        for takes in queued {
            if let Some(first_free) = waits.iter_mut().min() {
                *first_free += takes;
            }
        }
        waits
    }
}

/// Whether a task fits a device once the tasks that overload it (rule 28b) have ended.
pub(super) fn fits_when_free(spec: &TaskSpec, offer: &DeviceOffer<'_>) -> bool {
    let is_overload = |unmet: &_| matches!(unmet, UnmetRequirement::Blocked { by: Blocked::Busy, .. });
    fits(spec, &offer.candidate)
        || (offer.candidate.record.capacity.blocked.contains(&Blocked::Busy)
            && unmet(spec, &offer.candidate).iter().all(is_overload))
}

/// The whole cores of a device; as many as it has slots if it does not say.
pub(super) fn cores_of(record: &DeviceRecord) -> u32 {
    record.capacity.cpu_cores_milli.map_or(record.capacity.max_concurrent_tasks, |milli| milli / 1_000).max(1)
}

const fn slots_of(offer: &DeviceOffer<'_>) -> u32 {
    offer.candidate.record.capacity.max_concurrent_tasks
}
