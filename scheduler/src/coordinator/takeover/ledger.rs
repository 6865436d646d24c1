//! The coordinator's notes for taking over late work (rule 28e): the progress of each job, its backups, and the work that
//! they have wasted. Nothing of this is stored.

use super::arrival::WorkOutlook;
use super::is_watched;
use crate::coordinator::Coordinator;
use crate::coordinator::faults::traits_of;
use crate::coordinator::jobs::{JOBS_MAX, job_of};
use crate::core::LocalContext;
use crate::id::{DeviceId, TaskId};
use crate::queue::{ArrivedResult, RecentResults};
use crate::record::LeaseEnd;
use crate::store::RecordEntry;
use crate::time::{MonoTime, TimeSpan};
use alloc::collections::btree_map::Entry;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

/// A device that a backup has beaten is avoided for this share of the time that it had the command, up to a limit.
const AVOIDED_PERCENT: u64 = 300;
const AVOIDED_MAX: TimeSpan = TimeSpan::from_secs(600);

/// The longest time that a running job is without a lease.
const PAUSE_MAX: TimeSpan = TimeSpan::from_secs(1);

/// Identifies the commands that are comparable. Steps of a flow are comparable only if they follow the same step.
pub(super) fn job_key(env: &LocalContext, entry: &RecordEntry) -> u64 {
    let after = entry.spec().after.last().map_or(0, |task| u128::from_be_bytes(task.0) as u64);
    job_of(env, entry) ^ after
}

/// The progress of one job. Work is measured in time on a device of ordinary speed.
#[derive(Clone, Debug, Default)]
pub(super) struct JobProgress {
    pub(super) results: RecentResults,
    pub(super) done: TimeSpan,
    /// The work that was done twice by backups that have ended, although no device was in trouble.
    wasted: TimeSpan,
    avoided_until: BTreeMap<DeviceId, MonoTime>,
    changed: MonoTime,
}

impl JobProgress {
    /// Whether a device has lately held up this job.
    pub(super) fn avoids(&self, device: DeviceId, now: MonoTime) -> bool {
        self.avoided_until.get(&device).is_some_and(|until| now < *until)
    }
}

/// A copy that runs beside late work.
#[derive(Clone, Copy, Debug)]
pub(super) struct RunningBackup {
    pub(super) job: u64,
    pub(super) holder: DeviceId,
    pub(super) device: DeviceId,
    pub(super) outlook: WorkOutlook,
    /// Its share of the job's budget.
    pub(super) waste: TimeSpan,
    /// The time limit, if the backup is a trial. If it still runs then, the command is long, and `holder` is not slow.
    pub(super) trial_ends: Option<MonoTime>,
}

/// A device that runs trials, and the holder whose speed they test.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct TrialPair {
    pub(super) device: DeviceId,
    pub(super) holder: DeviceId,
}

/// The attempts that an idle slot may take over, the progress of their jobs, and the backups that run.
#[derive(Clone, Debug, Default)]
pub(crate) struct TakeoverLedger {
    watched: BTreeSet<TaskId>,
    jobs: BTreeMap<u64, JobProgress>,
    backups: BTreeMap<TaskId, RunningBackup>,
    /// The open leases whose commands have ended, and since when their results travel.
    delivering: BTreeMap<(DeviceId, TaskId), MonoTime>,
    /// The next search waits until this time.
    rest_until: MonoTime,
}

impl TakeoverLedger {
    pub(crate) fn watch(&mut self, task: TaskId) {
        if self.watched.insert(task) {
            self.look_again();
        }
    }

    pub(crate) fn unwatch(&mut self, task: TaskId) {
        self.watched.remove(&task);
    }

    pub(crate) const fn watched(&self) -> &BTreeSet<TaskId> {
        &self.watched
    }

    /// Allows a new search: something changed that may let a slot take work over.
    pub(crate) const fn look_again(&mut self) {
        self.rest_until = MonoTime(0);
    }

    /// Returns whether a search is due, and if so, postpones the following one until `next`.
    pub(super) fn begin_search(&mut self, now: MonoTime, next: MonoTime) -> bool {
        let is_due = !self.watched.is_empty() && now >= self.rest_until;
        if is_due {
            self.rest_until = next;
        }
        is_due
    }

    pub(crate) fn delivers_since(&self, device: DeviceId, task: TaskId) -> Option<MonoTime> {
        self.delivering.get(&(device, task)).copied()
    }

    /// The tasks whose results travel from a device, and since when.
    pub(super) fn deliveries(&self, device: DeviceId) -> impl Iterator<Item = (TaskId, MonoTime)> {
        let of_device = self.delivering.range((device, TaskId([0; 16]))..=(device, TaskId([0xff; 16])));
        of_device.map(|((_, task), since)| (*task, *since))
    }

    pub(crate) fn deliveries_from(&self, device: DeviceId) -> u32 {
        self.deliveries(device).count() as u32
    }

    pub(super) fn job(&self, job: u64) -> Option<&JobProgress> {
        self.jobs.get(&job)
    }

    fn job_mut(&mut self, job: u64, now: MonoTime) -> &mut JobProgress {
        if self.jobs.len() >= JOBS_MAX
            && !self.jobs.contains_key(&job)
            && let Some((&oldest, _)) = self.jobs.iter().min_by_key(|(_, job)| job.changed)
        {
            self.jobs.remove(&oldest);
        }
        let progress = self.jobs.entry(job).or_default();
        progress.changed = now;
        progress
    }

    /// Forgets the jobs that have ended; called when no job has an open lease. The same command line keeps its key, and
    /// a later run of it should start afresh.
    pub(crate) fn forget_ended_jobs(&mut self, now: MonoTime) {
        self.jobs.retain(|_, job| now < job.changed + PAUSE_MAX);
    }

    pub(super) fn avoid(&mut self, job: u64, device: DeviceId, now: MonoTime, time: TimeSpan) {
        let until = self.job_mut(job, now).avoided_until.entry(device).or_default();
        *until = (now + time.min(AVOIDED_MAX)).max(*until);
    }

    pub(super) fn begin_backup(&mut self, task: TaskId, backup: RunningBackup) {
        self.backups.insert(task, backup);
    }

    /// The work that a job's backups have wasted, or are expected to.
    pub(super) fn waste_of(&self, job: u64) -> TimeSpan {
        let running = self.backups.values().filter(|backup| backup.job == job);
        running.fold(self.job(job).map_or(TimeSpan::ZERO, |job| job.wasted), |sum, backup| sum + backup.waste)
    }

    /// The pairs of devices whose trials have all run out of time.
    pub(super) fn failed_trials(&self, now: MonoTime) -> Vec<TrialPair> {
        let mut pairs = BTreeMap::new();
        for (task, backup) in &self.backups {
            let has_failed = backup.trial_ends.is_some_and(|end| now >= end)
                && self.delivers_since(backup.device, *task).is_none()
                && !self.job(backup.job).is_some_and(|job| job.avoids(backup.holder, now));
            let have_all_failed =
                pairs.entry(TrialPair { device: backup.device, holder: backup.holder }).or_insert(true);
            *have_all_failed &= has_failed;
        }
        pairs.into_iter().filter_map(|(pair, has_failed)| has_failed.then_some(pair)).collect()
    }
}

impl Coordinator {
    /// Notes that the command of a lease has left its slot, and that its results are being transferred.
    pub(crate) fn note_delivery(&mut self, env: &LocalContext, entry: &RecordEntry, device: DeviceId, task: TaskId) {
        if self.leased.contains_key(&(device, task))
            && traits_of(env, entry).is_job_command
            && let Entry::Vacant(vacant) = self.takeovers.delivering.entry((device, task))
        {
            vacant.insert(env.now());
            self.transfers.slot_freed(env.now(), device);
            self.takeovers.look_again();
            self.device_changed(device);
        }
    }

    /// Notes that a lease of this coordinator is over.
    pub(in crate::coordinator) fn note_arrival(
        &mut self,
        env: &LocalContext,
        entry: &RecordEntry,
        device: DeviceId,
        task: TaskId,
    ) {
        let now = env.now();
        let transfer = self.transfers.remove(device, task);
        let had_slot = transfer.is_none_or(|transfer| transfer.has_slot_since.is_some());
        // A lease whose results were being transferred has freed its slot already, in `note_delivery`.
        let was_delivering = self.takeovers.delivering.remove(&(device, task)).is_some();
        if had_slot && !was_delivering {
            self.transfers.slot_freed(now, device);
        }
        if !is_watched(env, entry) {
            return;
        }
        self.takeovers.look_again();

        let state = entry.record().resolve();
        let seen = entry.seen();
        let is_copy = state.copy.is_some_and(|copy| copy.to == device);
        let (closed, leased) = if is_copy { (state.copy_closed, seen.copy()) } else { (state.closed, seen.lease()) };
        let Some(LeaseEnd::Finished(outcome)) = closed.map(|closed| &closed.close) else { return };

        let length = self.runs.advertised_pace(device).usual(outcome.run.min(entry.spec().timeout));
        let job = self.takeovers.job_mut(job_key(env, entry), now);
        job.done = job.done + length;
        if outcome.is_ok() {
            let began = transfer.and_then(|transfer| transfer.has_slot_since).unwrap_or(leased);
            let size = entry.coordinated().size();
            let transit = now.since(began + outcome.run + seen.suspended_for());
            job.results.add(ArrivedResult { device, size, length, transit, began, arrived: now });
        }
    }

    /// Notes that a task is no longer leased to two devices.
    pub(in crate::coordinator) fn end_backup(&mut self, now: MonoTime, task: TaskId, entry: &RecordEntry) {
        let Some(RunningBackup { job, holder, device, outlook, .. }) = self.takeovers.backups.remove(&task) else {
            return;
        };
        let state = entry.record().resolve();
        let seen = entry.seen();
        let has_won = state.good.zip(state.copy).is_some_and(|((epoch, _), copy)| epoch == copy.epoch);

        // If the backup has beaten late work, the holder was at fault. Otherwise the loser's work counts as waste, except
        // that backups of stalled work are not charged to the job's budget.
        if has_won && outlook != WorkOutlook::OnTime {
            self.takeovers.avoid(job, holder, now, now.since(seen.lease()).percent(AVOIDED_PERCENT));
        } else if outlook != WorkOutlook::Stalled {
            let (loser, since) = if has_won { (holder, seen.lease()) } else { (device, seen.copy()) };
            let job = self.takeovers.job_mut(job, now);
            job.wasted = job.wasted + self.runs.advertised_pace(loser).usual(now.since(since));
        }
    }
}
