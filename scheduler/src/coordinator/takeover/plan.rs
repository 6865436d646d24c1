//! Decides which idle slot takes over which work, and whether that is worth its waste (rule 28e). Changes nothing.

use super::arrival::{ExpectedArrival, REPORT_LAG, WorkOutlook, WorkStage, last_healthy};
use super::ledger::{RunningBackup, job_key};
use super::{RECALL_TIME, may_redo, may_run_twice_on};
use crate::coordinator::chooser::DeviceChooser;
use crate::coordinator::faults::traits_of;
use crate::coordinator::offer::{DeviceOffer, LeaseRoom};
use crate::coordinator::slow_devices::cores_of;
use crate::coordinator::straggler::{copies_of, may_copy, running_since};
use crate::device::{Capacity, DeviceRecord};
use crate::id::{DeviceId, TaskId};
use crate::placement::{PlacementCandidate, fits, score};
use crate::record::{LeaseEnd, ReleaseReason};
use crate::store::RecordEntry;
use crate::time::TimeSpan;
use alloc::vec::Vec;
use core::cmp::Reverse;

/// The share of a job's work that backups may waste while no device is known to be in trouble.
const WASTE_PERCENT: u64 = 4;
/// The share for overtaking a device that is known to be at most a third as fast. Only that device's work is lost.
const SLOW_WASTE_PERCENT: u64 = 15;
/// A trial gets this share of the expected length, and this time to start.
const TRIAL_PERCENT: u64 = 125;
const TRIAL_START: TimeSpan = TimeSpan::from_ms(100);
/// Most trials of one attempt. Each gets twice the time of the one before.
const TRIALS_MAX: usize = 2;
/// Most leases examined in one search.
const LOOKS_MAX: usize = 64;

/// A backup that is worth making.
pub(super) struct BackupPlan {
    pub(super) backup: RunningBackup,
    pub(super) room: LeaseRoom,
    pub(super) score_ppm: u32,
}

/// A device that may run a backup.
struct BackupTarget<'a> {
    offer: DeviceOffer<'a>,
    score_ppm: u32,
    /// The time for the input and the result to travel.
    transit: TimeSpan,
    /// The time until the result arrives.
    takes: TimeSpan,
}

impl<'a> DeviceChooser<'a> {
    /// The work that another slot might bring in sooner, the latest first.
    pub(super) fn latest_work(&self) -> Vec<ExpectedArrival> {
        if self.coordinator.transfers.is_empty() && !self.devices.all().any(|record| self.is_spare(record)) {
            return Vec::new();
        }

        let watched = self.coordinator.takeovers.watched().iter();
        let mut all: Vec<_> = watched.filter_map(|task| self.expected_arrival(*task)).collect();
        // A command that runs on time is worth overtaking only if there are faster devices than its holder.
        all.retain(|work| {
            (work.stage, work.outlook) != (WorkStage::Runs, WorkOutlook::OnTime)
                || self.coordinator.runs.speeds().is_outclassed(work.holder)
        });
        // A command that turns out to be long delays the job most on the slowest device.
        all.sort_by_key(|work| Reverse(self.coordinator.runs.advertised_pace(work.holder).takes(work.left)));
        all.truncate(LOOKS_MAX);
        all
    }

    /// Whether a device may have a slot that no waiting task can use.
    fn is_spare(&self, record: &DeviceRecord) -> bool {
        let slots = record.capacity.max_concurrent_tasks;
        let candidate = PlacementCandidate::new(record);
        // The record's count of running tasks lags behind, so this coordinator's own count of leases is used instead.
        self.coordinator.slots_used(record) < slots
            && record.queued_tasks < slots
            && !self.coordinator.queue.heads().any(|task| self.task_fits(task, &candidate))
    }

    /// Whether this device, which has the input, should ask for a lease back, in addition to `recalled` others. A
    /// recall wastes nothing, but the request has to cross the link that delays the input.
    pub(super) fn should_recall(&self, work: &ExpectedArrival, recalled: u32) -> bool {
        let me = self.env.me();
        let own = self.devices.own();
        let Some(entry) = self.store.get(work.task) else { return false };
        let is_stalled = work.outlook == WorkOutlook::Stalled;
        let idle = cores_of(own).saturating_sub(self.coordinator.slots_used(own)).min(self.idle_slots(me));
        let recall_takes = self.env.now().since(work.since).percent(200).min(RECALL_TIME);

        let awaits_input_elsewhere = work.stage == WorkStage::AwaitsInput && work.holder != me;
        if !awaits_input_elsewhere || entry.coordinated().open_leases() != 1 {
            return false;
        }
        let is_input_delayed = is_stalled || self.coordinator.transfers.get(work.holder, work.task).is_some();
        if !is_input_delayed {
            return false;
        }

        // A lease is recalled for an idle core. If its input has stalled, it is also recalled ahead of time, when this
        // device will have run out of work by the time that the lease is back.
        let has_idle_core = recalled < idle;
        let has_room = has_idle_core || is_stalled && self.is_idle_within(work, recall_takes);
        has_room
            && fits(entry.spec(), &PlacementCandidate::new(own))
            && self.coordinator.objections(self.env, self.peers, self.devices, entry).against(own) == 0
    }

    /// Whether this device works on a job, and could do all that is left of it within this time.
    fn is_idle_within(&self, work: &ExpectedArrival, time: TimeSpan) -> bool {
        let coordinator = self.coordinator;
        let own = self.devices.own();
        let usual = work.length.usual;
        let here = coordinator.leased_to(own.device).filter_map(|task| self.store.get(task));
        let following = here.filter_map(|entry| Some(traits_of(self.env, entry).awaited?.following)).min();
        let queued = coordinator.queue.worth(usual, &coordinator.runs, self.env.now());

        let running = u64::from(coordinator.slots_used(own));
        let left = following.unwrap_or(0).max(queued).saturating_add(running);
        running > 0 && usual.0.saturating_mul(left) <= time.0 * u64::from(own.capacity.max_concurrent_tasks)
    }

    /// The backup on the idle device that would bring the result first, if it is likely to pay.
    pub(super) fn plan_backup(&self, work: &ExpectedArrival) -> Option<BackupPlan> {
        let now = self.env.now();
        let entry = self.store.get(work.task)?;
        // A command that awaits its input gets a backup only if the input has stalled and `REPORT_LAG` has passed. Before
        // that, the command may have started without a report, or its recall may succeed.
        let may_still_start = work.outlook == WorkOutlook::OnTime || now < entry.seen().lease() + REPORT_LAG;
        if (work.stage == WorkStage::AwaitsInput && may_still_start) || !may_copy(self.env, self.peers, entry) {
            return None;
        }

        let targets = self.backup_targets(work, entry)?;
        let idle = targets.iter().filter(|it| it.offer.room.may_be() && self.is_spare(it.offer.candidate.record));
        let best =
            idle.min_by_key(|it| (it.takes, it.offer.room != LeaseRoom::Yes)).filter(|it| it.takes < work.left)?;
        // An attempt has one backup at a time, so it waits for a much faster device that will soon be free.
        if targets.iter().any(|other| self.is_worth_waiting_for(work, other, best)) {
            return None;
        }

        let device = best.offer.candidate.record.device;
        let ExpectedArrival { job, holder, outlook, .. } = *work;
        let mut backup = RunningBackup { job, holder, device, outlook, waste: TimeSpan::ZERO, trial_ends: None };
        if outlook == WorkOutlook::Stalled {
            // Stalled work is known to be late, so its backup has no time limit and is not charged to the job's budget.
        } else if let Some(waste) = self.overtaking_waste(work, entry, best) {
            // The target is simply faster, so the holder is not at fault. If a backup beats work that was not `OnTime`,
            // `end_backup` makes the job avoid the holder; this prevents that.
            backup.outlook = WorkOutlook::OnTime;
            backup.waste = waste;
        } else {
            // A trial, if the command is overdue and the budget allows one; otherwise there is no backup.
            backup.waste = self.trial_length(work, entry)?;
            let takes = self.coordinator.runs.advertised_pace(device).takes(backup.waste);
            backup.trial_ends = Some(now + best.transit.percent(200) + takes);
        }
        Some(BackupPlan { backup, room: best.offer.room, score_ppm: best.score_ppm })
    }

    /// Whether a busy device is so much faster than the best idle one that the backup should wait for it.
    fn is_worth_waiting_for(&self, work: &ExpectedArrival, busy: &BackupTarget<'_>, idle: &BackupTarget<'_>) -> bool {
        let is_much_faster = busy.takes < idle.takes.percent(50);
        if !is_much_faster {
            return false;
        }

        let device = busy.offer.candidate.record.device;
        let mut its_work = self.coordinator.leased_to(device).filter_map(|task| self.expected_arrival(task));
        if work.outlook == WorkOutlook::Stalled {
            // Stalled work waits only if the busy device can finish one of its own commands, and then the backup, sooner.
            its_work.any(|own| own.left + busy.takes < idle.takes)
        } else {
            // Other work waits if any command is expected to end there.
            its_work.next().is_some()
        }
    }

    /// The devices that may run a backup of this work, whether they are idle or not.
    fn backup_targets(&self, work: &ExpectedArrival, entry: &RecordEntry) -> Option<Vec<BackupTarget<'a>>> {
        let now = self.env.now();
        let spec = entry.spec();
        let there = &self.devices.get(work.holder)?.capacity;
        let job = self.coordinator.takeovers.job(work.job);
        let mut offers = self.offers(work.task);
        let fetches = self.fetches(entry, &offers);

        offers.retain(|offer| {
            let record = offer.candidate.record;
            let device = record.device;
            let is_allowed = self.may_back_up(work, entry, there, record);
            let is_late = job.is_some_and(|job| job.avoids(device, now))
                || self.peers.unresponsive_since(self.env, device).is_some();
            let is_suitable = !offer.avoid && fits(spec, &offer.candidate) && !has_declined(entry, device);
            device != work.holder && is_allowed && is_suitable && !is_late
        });

        // A command that has outlasted the estimate on a healthy holder is a long one. Its usual length is scaled up by the
        // same factor for the other devices.
        let first_estimate = work.takes;
        let present_estimate = match (work.stage, work.outlook) {
            (WorkStage::Runs, WorkOutlook::OnTime) => now.since(work.since) + work.left,
            _ => first_estimate,
        };
        let growth_percent = present_estimate.0.saturating_mul(100) / first_estimate.0.max(1);
        let length = work.length.usual.percent(growth_percent);

        let targets = offers.into_iter().map(|offer| {
            let record = offer.candidate.record;
            let measured = job.and_then(|job| Some(job.results.of(record.device).next()?.transit));
            // If a transfer is late, the slow link may be this device's own, and would delay any other peer just as much.
            // That is assumed unless a transfer to the target has been measured.
            let is_doubtful = work.stage != WorkStage::Runs && record.device != self.env.me();
            let assumed = if is_doubtful { work.left } else { TimeSpan::ZERO };
            let transit = measured.unwrap_or(assumed).max(fetches.time(record.device));
            let takes = self.pace_among(spec, record, self.coordinator.slots_used(record) + 1).takes(length) + transit;
            let score_ppm = self.adjustments(spec, &fetches).shown_total(record.device, score(spec, &offer.candidate));
            BackupTarget { offer, score_ppm, transit, takes }
        });
        Some(targets.collect())
    }

    /// Whether the task may run a second time on `target`. `there` is the capacity of its holder.
    fn may_back_up(
        &self,
        work: &ExpectedArrival,
        entry: &RecordEntry,
        there: &Capacity,
        target: &DeviceRecord,
    ) -> bool {
        let capacity = &target.capacity;
        if work.stage == WorkStage::Delivers && target.device == self.env.me() {
            return may_redo(self.env, entry, there, capacity);
        }

        may_run_twice_on(self.env, entry, there) && may_run_twice_on(self.env, entry, capacity) && capacity.mains
    }

    /// The work that is wasted if a backup on `to` overtakes a holder that is slow, or behind a slow link. `None` if the
    /// backup is not at least twice as fast, or if the waste exceeds the job's budget.
    fn overtaking_waste(&self, work: &ExpectedArrival, entry: &RecordEntry, to: &BackupTarget<'_>) -> Option<TimeSpan> {
        let runs = &self.coordinator.runs;
        let time = self.env.now().since(work.since);
        let target_class = runs.speeds().class_of(to.offer.candidate.record.device);
        let holder_class = runs.speeds().class_of(work.holder);

        let waste = if work.stage == WorkStage::Delivers {
            let is_twice_as_fast = to.takes + TRIAL_START <= work.left.percent(50);
            if !is_twice_as_fast {
                return None;
            }
            work.length.usual
        } else {
            let has_started =
                running_since(self.env, self.holder, work.task, entry, entry.record().resolve().lease?).is_some();
            if !has_started {
                return None;
            }

            let is_faster = match work.outlook {
                WorkOutlook::OnTime => target_class > holder_class && to.takes <= (time + work.left).percent(50),
                _ => target_class >= 2 * holder_class,
            };
            if !is_faster || entry.coordinated().wants_warm_process() {
                return None;
            }
            runs.advertised_pace(work.holder).usual(time + to.takes)
        };

        let percent = if target_class >= 3 * holder_class { SLOW_WASTE_PERCENT } else { WASTE_PERCENT };
        (waste <= self.budget(work, percent)).then_some(waste)
    }

    /// The work after which a trial, the backup of an overdue command, gives up. `None` if the command gets no trial.
    fn trial_length(&self, work: &ExpectedArrival, entry: &RecordEntry) -> Option<TimeSpan> {
        let earlier = copies_of(entry).count();
        let job = self.coordinator.takeovers.job(work.job)?;
        if work.outlook != WorkOutlook::Overdue || earlier >= TRIALS_MAX {
            return None;
        }

        // The first trial gets a little more than the command's length. Each earlier trial doubles that.
        let first_trial = |length: TimeSpan| length.percent(TRIAL_PERCENT) + TRIAL_START;
        let doubling_percent: u64 = 100 << earlier;
        let least = first_trial(work.length.usual).percent(doubling_percent);
        let most = first_trial(work.length.longest).percent(doubling_percent);
        let budget = self.budget(work, WASTE_PERCENT);

        // A job of few commands has hardly any budget. So its first trial is free, unless the holder has completed a later
        // command in an ordinary time, which shows that it has not become slow.
        let is_first = self.coordinator.takeovers.waste_of(work.job) == TimeSpan::ZERO;
        let is_free = is_first && last_healthy(work, &job.results).is_none();
        (is_free || budget >= least).then(|| budget.clamp(least, most))
    }

    /// The work that further backups may waste.
    fn budget(&self, work: &ExpectedArrival, percent: u64) -> TimeSpan {
        let ledger = &self.coordinator.takeovers;
        let done = ledger.job(work.job).map_or(TimeSpan::ZERO, |job| job.done);
        let open = self.coordinator.leased.keys().filter_map(|(device, task)| self.work_of_lease(work, *device, *task));
        let total = open.fold(done, |sum, work| sum + work);
        total.percent(percent) - ledger.waste_of(work.job)
    }

    /// The work that an open lease adds to the job of `work`: a usual command, or its work so far if that is more.
    /// `None` for a lease of another job.
    fn work_of_lease(&self, work: &ExpectedArrival, device: DeviceId, task: TaskId) -> Option<TimeSpan> {
        let entry = self.store.get(task).filter(|entry| job_key(self.env, entry) == work.job)?;
        let is_original = entry.record().resolve().lease?.to == device;
        let leased = if is_original { entry.seen().lease() } else { entry.seen().copy() };
        let done = self.coordinator.runs.advertised_pace(device).usual(self.env.now().since(leased));
        Some(done.max(work.length.usual))
    }
}

/// Whether a device has declined a copy of the task.
fn has_declined(entry: &RecordEntry, device: DeviceId) -> bool {
    let declined = LeaseEnd::Released(ReleaseReason::Superseded);
    copies_of(entry).any(|copy| copy.to == device && entry.record().close_of(copy) == Some(&declined))
}
