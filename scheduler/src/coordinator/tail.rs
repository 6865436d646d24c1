//! The end of a batch: when nothing waits for a fast device, it copies an attempt that runs on a much slower one, and
//! the first result counts (rule 28e). No lengths need be known. A budget bounds the work that is done twice.

use super::chooser::DeviceChooser;
use super::faults::traits_of;
use super::next_action::{DecisionInputs, NextAction};
use super::offer::{DeviceOffer, LeaseRoom};
use super::place::ASK_PATIENCE;
use super::straggler::EVERY;
use crate::core::{LocalContext, Scheduler};
use crate::device::{Capacity, DeviceRecord};
use crate::id::{DeviceId, TaskId};
use crate::placement::{PlacementCandidate, fits, score};
use crate::queue::{DevicePace, RunTimes};
use crate::record::{LeaseEnd, LeasedFact};
use crate::store::RecordEntry;
use crate::task::{Priority, RerunCause, RunSandboxes, may_rerun};
use crate::time::{MonoTime, TimeSpan};
use crate::timers::TimerKind;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::cmp::Reverse;

/// An attempt is copied when it has run for this long. Other devices do not report shorter ones.
const RUN_MIN: TimeSpan = TimeSpan::from_ms(500);
/// The work that may be done twice, in percent of the work of this coordinator's tasks.
const EXTRA_PERCENT: u64 = 15;
/// Most attempts examined at once.
const LOOKS_MAX: usize = 64;

/// The attempts on slow devices that may be copied, and the budget for that.
#[derive(Clone, Debug, Default)]
pub(crate) struct TailCopies {
    tasks: BTreeSet<TaskId>,
    /// The work of ended attempts, and that of those whose results were not needed, as times on a usual device.
    done: TimeSpan,
    wasted: TimeSpan,
    /// The work that each running copy is expected to waste.
    expected: BTreeMap<TaskId, TimeSpan>,
    /// No search before this time.
    rest_until: MonoTime,
}

impl TailCopies {
    pub(super) fn insert(&mut self, task: TaskId) {
        if self.tasks.insert(task) {
            self.look_again();
        }
    }

    pub(super) fn remove(&mut self, task: TaskId) {
        self.tasks.remove(&task);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.tasks.is_empty()
    }

    /// Allows a new search: something changed that may let a copy start.
    pub(super) const fn look_again(&mut self) {
        self.rest_until = MonoTime(0);
    }

    /// A lease of this coordinator is over: its slot is free, and its work adds to the budget.
    pub(super) fn closed(&mut self, runs: &RunTimes, entry: &RecordEntry, device: DeviceId) {
        if !runs.speeds().matter_for(entry.spec()) {
            return;
        }
        self.look_again();
        let state = entry.record().resolve();
        let closed = [state.closed, state.copy_closed].into_iter().flatten().find(|closed| closed.by == device);
        if let Some(LeaseEnd::Finished(outcome)) = closed.map(|closed| &closed.close) {
            let work = runs.pace(&entry.spec().task_type, device).usual(outcome.run.min(entry.spec().timeout));
            self.done.0 = self.done.0.saturating_add(work.0);
        }
    }

    /// A task is no longer leased to two devices. The work of the one without a result was wasted.
    pub(super) fn parted(&mut self, now: MonoTime, runs: &RunTimes, task: TaskId, entry: &RecordEntry) {
        let Some(expected) = self.expected.remove(&task) else { return };
        let (state, seen) = (entry.record().resolve(), entry.seen());
        let winner = state.good.map(|(epoch, _)| epoch);
        let both = [state.lease.zip(Some(seen.lease())), state.copy.zip(Some(seen.copy()))];
        let loser = both.into_iter().flatten().find(|(lease, _)| winner.is_some_and(|winner| winner != lease.epoch));
        let work =
            |(lease, since): (&LeasedFact, _)| runs.pace(&entry.spec().task_type, lease.to).usual(now.since(since));
        self.wasted.0 = self.wasted.0.saturating_add(loser.map_or(expected, work).0);
    }
}

/// Whether a task can run on this device beside another attempt. With a GPU or a sensor, speed is not what matters, and
/// the sandbox lets the task at more than its own files.
pub(crate) fn may_run_twice_on(env: &LocalContext, entry: &RecordEntry, device: &Capacity) -> bool {
    let needs = &entry.spec().requirements;
    is_copyable(env, entry, device.confines())
        && !needs.exclusive
        && !needs.requires_gpu
        && needs.requires_sensors.is_empty()
}

fn is_copyable(env: &LocalContext, entry: &RecordEntry, has_sandbox: bool) -> bool {
    let (traits, sandboxes) = (traits_of(env, entry), RunSandboxes { earlier: has_sandbox, next: has_sandbox });
    entry.spec().may_be_copied() || traits.is_bulk && may_rerun(&traits, RerunCause::SlowDevice, sandboxes).is_ok()
}

/// Whether a task is of a kind that a faster device copies, and a faster one than its holder is known.
pub(crate) fn may_fall_behind(env: &LocalContext, runs: &RunTimes, entry: &RecordEntry, holder: DeviceId) -> bool {
    runs.speeds().is_outclassed(holder) && entry.spec().computes() && is_copyable(env, entry, true)
}

impl DecisionInputs<'_> {
    /// Offers an attempt to faster devices, if its coordinator would otherwise only wait for it.
    pub(super) fn or_offer_copy(&self, lease: &LeasedFact, otherwise: NextAction) -> NextAction {
        let NextAction::Wait(until) = otherwise else { return otherwise };
        let is_offered = |_: &MonoTime| {
            may_fall_behind(self.env, &self.coordinator.runs, self.entry, lease.to)
                && self
                    .devices
                    .get(lease.to)
                    .is_some_and(|holder| may_run_twice_on(self.env, self.entry, &holder.capacity))
                && self.may_copy(lease)
        };
        match self.running_since(lease).filter(is_offered) {
            Some(since) if lease.to == self.env.me() && self.env.now() < since + RUN_MIN => {
                NextAction::Wait(until.min(since + RUN_MIN))
            }
            Some(_) => NextAction::OfferCopy(until),
            None => otherwise,
        }
    }
}

/// An attempt that may be copied.
struct SlowAttempt<'a> {
    task: TaskId,
    entry: &'a RecordEntry,
    holder: DeviceId,
    pace: DevicePace,
    ran: TimeSpan,
}

/// A copy that is worth making.
struct PlannedCopy {
    task: TaskId,
    device: DeviceId,
    room: LeaseRoom,
    score_ppm: u32,
    /// The work that the slower of the two is expected to do.
    waste: TimeSpan,
}

impl Scheduler {
    /// Leases copies of attempts on slow devices to idle fast ones.
    pub(super) fn place_tail_copies(&mut self) {
        let now = self.env.now();
        if self.coordinator.tail.is_empty() || now < self.coordinator.tail.rest_until {
            return;
        }
        self.agenda.set_earlier(TimerKind::Copies, now + EVERY);
        while let Some(PlannedCopy { task, device, room, score_ppm, waste }) = self.chooser().next_tail_copy() {
            if room == LeaseRoom::Yes {
                self.coordinator.tail.remove(task);
                self.coordinator.tail.expected.insert(task, waste);
                self.lease_copy(task, device, score_ppm);
                self.settle_dirty();
                continue;
            }
            if room == LeaseRoom::Unknown {
                let count = self.coordinator.tail.tasks.len() as u32;
                self.coordinator.want(&self.env, &mut self.agenda, device, count, Priority::Background);
            }
            self.agenda.set_earlier(TimerKind::Copies, now + ASK_PATIENCE);
            break;
        }
        self.coordinator.tail.rest_until = now + EVERY;
    }
}

impl<'a> DeviceChooser<'a> {
    /// The copy of the attempt on the slowest device for which an idle one is much faster.
    fn next_tail_copy(&self) -> Option<PlannedCopy> {
        let speeds = self.coordinator.runs.speeds();
        let idle: BTreeSet<_> = self.devices.all().filter(|record| self.is_spare(record)).map(|it| it.device).collect();
        let fastest = idle.iter().map(|device| speeds.class_of(*device)).max()?;
        let attempts = self.coordinator.tail.tasks.iter().filter_map(|task| self.slow_attempt(*task));
        let mut attempts: Vec<_> = attempts.filter(|attempt| speeds.class_of(attempt.holder) < fastest).collect();
        attempts.sort_by_key(|attempt| Reverse((attempt.pace, attempt.ran)));
        let budget = self.tail_budget();
        attempts
            .iter()
            .take(LOOKS_MAX)
            .filter_map(|attempt| self.plan_copy(attempt, &idle))
            .find(|copy| copy.waste <= budget)
    }

    /// The work that further copies may waste. An open lease counts as a usual task, or with the work done if that is more.
    fn tail_budget(&self) -> TimeSpan {
        let (tail, runs, now) = (&self.coordinator.tail, &self.coordinator.runs, self.env.now());
        let work = |(device, task): &(DeviceId, TaskId)| {
            let entry = self.store.get(*task).filter(|entry| entry.spec().computes())?;
            let task_type = &entry.spec().task_type;
            let since =
                if entry.record().resolve().copy.is_some() { entry.seen().copy() } else { entry.seen().lease() };
            Some(runs.pace(task_type, *device).usual(now.since(since)).max(runs.usual(task_type, now)?).0)
        };
        let all = self.coordinator.leased.keys().filter_map(work).fold(tail.done.0, u64::saturating_add);
        let wasted = tail.expected.values().map(|waste| waste.0).fold(tail.wasted.0, u64::saturating_add);
        TimeSpan((all / 100 * EXTRA_PERCENT).saturating_sub(wasted))
    }

    /// Whether a device may have a slot that no waiting task can use.
    fn is_spare(&self, record: &DeviceRecord) -> bool {
        let (has, there) = (&record.capacity, PlacementCandidate::new(record));
        let fits_there = |task: TaskId| self.store.get(task).is_some_and(|entry| fits(entry.spec(), &there));
        // The record's count of running tasks lags behind; a credit shows that a slot has become free since.
        self.coordinator.counted_at(record.device).0 < has.max_concurrent_tasks
            && record.queued_tasks < has.max_concurrent_tasks
            && !self.coordinator.queue.heads().any(fits_there)
    }

    fn slow_attempt(&self, task: TaskId) -> Option<SlowAttempt<'a>> {
        let entry = self.store.get(task)?;
        let holder = entry.record().resolve().lease?.to;
        let pace = self.pace_among(entry.spec(), self.devices.get(holder)?, self.coordinator.counted_at(holder).0);
        Some(SlowAttempt { task, entry, holder, pace, ran: self.env.now().since(entry.seen().lease()) })
    }

    /// The copy on the idle device that would end it first, if that is likely to pay.
    fn plan_copy(&self, attempt: &SlowAttempt<'_>, idle: &BTreeSet<DeviceId>) -> Option<PlannedCopy> {
        let (spec, runs) = (attempt.entry.spec(), &self.coordinator.runs);
        let usual = self.coordinator.usual_time(attempt.entry, self.env.now())?;
        // An attempt that is overdue belongs to a long task, which is taken to be half done.
        let done = attempt.pace.usual(attempt.ran);
        let length = if done > usual { TimeSpan(done.0.saturating_mul(2)) } else { usual };
        let mut offers = self.offers(attempt.task);
        let fetches = self.fetches(attempt.entry, &offers);
        offers.retain(|offer| {
            let record = offer.candidate.record;
            runs.speeds().class_of(record.device) > runs.speeds().class_of(attempt.holder)
                && may_run_copies(&record.capacity)
                && may_run_twice_on(self.env, attempt.entry, &record.capacity)
                && !offer.avoid
                && fits(spec, &offer.candidate)
        });
        let takes = |offer: &DeviceOffer<'_>| {
            let record = offer.candidate.record;
            let pace = self.pace_among(spec, record, self.coordinator.counted_at(record.device).0 + 1);
            pace.takes(length).0.saturating_add(fetches.of(record.device).unwrap_or_default().time.0)
        };
        let is_free = |offer: &&DeviceOffer<'_>| idle.contains(&offer.candidate.record.device) && offer.room.may_be();
        let best = offers.iter().filter(is_free).min_by_key(|offer| (takes(offer), offer.room != LeaseRoom::Yes))?;
        let (here, there) = (takes(best), attempt.pace.takes(length).0);
        // An attempt gets only one copy, so it waits for a much faster device that this coordinator keeps busy.
        let is_ours = |offer: &&DeviceOffer<'_>| self.coordinator.counted_at(offer.candidate.record.device).0 > 0;
        let is_second_best = offers.iter().filter(is_ours).any(|offer| takes(offer) < here / 2);
        let device = best.candidate.record.device;
        let score_ppm = self.adjustments(spec, &fetches).shown_total(device, score(spec, &best.candidate));
        let waste = attempt.pace.usual(TimeSpan(attempt.ran.0.saturating_add(here)));
        let copy = PlannedCopy { task: attempt.task, device, room: best.room, score_ppm, waste };
        (here <= there / 2 && here <= there.saturating_sub(attempt.ran.0) && !is_second_best).then_some(copy)
    }
}

/// Only versions that advertise a speed know this rule.
const fn may_run_copies(has: &Capacity) -> bool {
    has.mains && has.speed_permille.is_some()
}
