//! Estimates when the result of an open lease arrives, from the recent progress of its job (rule 28e).
//!
//! A device that has become slow still sends heartbeats, so no timeout notices it, and the job waits for its last command. An
//! idle device can take over that command, but only an estimate tells whether it would finish first. A step that is late by some
//! time is expected to need twice that time from now on.
//!
//! Suppose that a command takes 10 s on its holder:
//!
//! | the coordinator sees | outlook | time left |
//! |---|---|---|
//! | a run of 4 s | on time | 6 s |
//! | a run of 12 s, which is still usual for the job | on time | 12 s, as if it were half done |
//! | a run of 60 s, far longer than others of the job | overdue | 120 s |
//! | an input of 2 s that is 5 s late | stalled | 10 s for the input, and 10 s for the run |

use super::ledger::job_key;
use super::{may_redo, may_run_twice_on};
use crate::coordinator::chooser::DeviceChooser;
use crate::coordinator::faults::traits_of;
use crate::coordinator::is_job_with_data;
use crate::coordinator::jobs::job_of;
use crate::coordinator::straggler::running_since;
use crate::coordinator::suspension_of;
use crate::id::{DeviceId, TaskId};
use crate::queue::{ExpectedLength, RecentResults};
use crate::record::LeasedFact;
use crate::store::RecordEntry;
use crate::time::{MonoTime, TimeSpan};

/// Unless the command has large data, its holder may report the start this late, with a heartbeat.
pub(super) const REPORT_LAG: TimeSpan = TimeSpan::from_ms(1_750);
/// A healthy device may delay any transfer this much, and any command twice as much.
const HICCUP: TimeSpan = TimeSpan::from_secs(1);

/// The step that a command has reached.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum WorkStage {
    AwaitsInput,
    Runs,
    Delivers,
}

/// The basis of an estimate.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum WorkOutlook {
    /// The work proceeds as the speed and the link of its device predict.
    OnTime,
    /// The command runs longer than others of its job. Either it is long, or its device has become slow.
    Overdue,
    /// The device does not answer, a transfer is overdue, or a backup has beaten the device.
    Stalled,
}

/// The expectation for an open lease.
#[derive(Clone, Copy, Debug)]
pub(super) struct ExpectedArrival {
    pub(super) task: TaskId,
    pub(super) job: u64,
    pub(super) holder: DeviceId,
    pub(super) stage: WorkStage,
    /// The start of the stage. For an input, the time at which it should have arrived.
    pub(super) since: MonoTime,
    pub(super) outlook: WorkOutlook,
    pub(super) length: ExpectedLength,
    /// The time of the whole command on the holder, if that is healthy.
    pub(super) takes: TimeSpan,
    /// The time until the result arrives.
    pub(super) left: TimeSpan,
}

/// The estimate for a command in one of its stages.
struct StageEstimate {
    outlook: WorkOutlook,
    /// The time until the result arrives.
    left: TimeSpan,
}

/// The step at which a command is held up.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum DelayCause {
    /// Its device does not answer.
    Silence,
    /// Its input has not arrived.
    Input,
    /// It runs longer than the other commands of its job.
    Run,
    /// Its results have not arrived.
    Results,
}

/// A command that holds up its job, and that no other device may take over.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct WorkDelay {
    /// The device that has it.
    pub device: DeviceId,
    /// The step that takes long.
    pub cause: DelayCause,
    /// The time that this step has taken so far.
    pub time: TimeSpan,
}

impl DeviceChooser<'_> {
    /// The expectation for the current lease of a task; `None` while it is suspended (rule 27e).
    pub(super) fn expected_arrival(&self, task: TaskId) -> Option<ExpectedArrival> {
        let now = self.env.now();
        let entry = self.store.get(task)?;
        let lease = entry.record().resolve().lease.filter(|it| suspension_of(self.devices, task, it).is_none())?;
        let holder = lease.to;

        let job = job_key(self.env, entry);
        let progress = self.coordinator.takeovers.job(job);
        let no_results = RecentResults::default();
        let results = progress.map_or(&no_results, |job| &job.results);
        let length = results.expect(entry.coordinated().size(), holder).or_else(|| {
            let usual = self.coordinator.usual_time(entry, now)?;
            Some(ExpectedLength { usual, longest: usual, limit: TimeSpan(u64::MAX) })
        })?;

        let record = self.devices.get(holder)?;
        let takes = self.pace_among(entry.spec(), record, self.coordinator.slots_used(record)).takes(length.usual);
        let (stage, since) = self.stage_of(task, entry, lease, results);
        let mut work = ExpectedArrival {
            task,
            job,
            holder,
            stage,
            since,
            outlook: WorkOutlook::OnTime,
            length,
            takes,
            left: takes,
        };
        let estimate = match stage {
            WorkStage::AwaitsInput => self.expect_input(&work),
            WorkStage::Runs => self.expect_run(&work, entry, results),
            WorkStage::Delivers => self.expect_results(&work, results),
        };
        work.outlook = estimate.outlook;
        work.left = estimate.left;

        // The job avoids a holder that has lately held it up, e.g. by losing against a backup. Such a holder's other work
        // counts as stalled after a moment, as does the work of a holder that does not answer.
        let is_beaten = progress.is_some_and(|job| job.avoids(holder, now)) && now >= since + takes.min(HICCUP);
        if let Some(since) = self.peers.unresponsive_since(self.env, holder).or(is_beaten.then_some(since)) {
            work.outlook = WorkOutlook::Stalled;
            work.left = work.left.max((now.since(since) + takes).percent(200));
        }
        Some(work)
    }

    /// The stage of a lease, and its start as [`ExpectedArrival::since`] defines it.
    fn stage_of(
        &self,
        task: TaskId,
        entry: &RecordEntry,
        lease: &LeasedFact,
        results: &RecentResults,
    ) -> (WorkStage, MonoTime) {
        if let Some(since) = self.coordinator.takeovers.delivers_since(lease.to, task) {
            return (WorkStage::Delivers, since);
        }

        let leased = entry.seen().lease();
        // Whether this device learns at once that the command has started. Otherwise the report may be `REPORT_LAG` late,
        // so a command counts as running even without one.
        let is_prompt = lease.to == self.env.me() || is_job_with_data(self.env, entry);
        let started = running_since(self.env, self.holder, task, entry, lease);
        match started.map(|started| started + entry.seen().suspended_for()) {
            Some(since) if is_prompt => (WorkStage::Runs, since),
            Some(reported) => (WorkStage::Runs, leased.max(reported - REPORT_LAG)),
            None if is_prompt => {
                let transfer = self.coordinator.transfers.get(lease.to, task);
                // A lease that waits for a slot or a core cannot be overdue, so its input is due only after it could have
                // got both.
                let due = transfer.map(|it| it.command_starts().unwrap_or(self.env.now() + it.takes));
                let due = due.unwrap_or_else(|| leased.max(self.last_full(lease.to, results)));
                (WorkStage::AwaitsInput, due.max(self.awaits_cpu_until(entry, lease.to, results)))
            }
            None => (WorkStage::Runs, leased),
        }
    }

    /// The last time at which commands may have filled all slots of a device.
    fn last_full(&self, device: DeviceId, results: &RecentResults) -> MonoTime {
        let slots = self.devices.get(device).map_or(0, |record| record.capacity.max_concurrent_tasks);
        if self.started_on(device).count() >= slots as usize {
            return self.env.now();
        }
        last_arrival(device, results)
    }

    /// The time until which a lease may wait for CPU that other commands of its job take (rule 26c).
    fn awaits_cpu_until(&self, entry: &RecordEntry, device: DeviceId, results: &RecentResults) -> MonoTime {
        let Some(record) = self.devices.get(device).filter(|record| record.capacity.watches_cpu()) else {
            return MonoTime(0);
        };
        let job = job_of(self.env, entry);
        let is_of_job = |task: &TaskId| self.store.get(*task).is_some_and(|other| job_of(self.env, other) == job);

        // A command frees its CPU when its results begin to travel.
        let deliveries = self.coordinator.takeovers.deliveries(device).filter(|(task, _)| is_of_job(task));
        let last_freed = deliveries.map(|(_, since)| since).fold(last_arrival(device, results), MonoTime::max);

        if !self.started_on(device).any(|task| is_of_job(&task)) {
            last_freed
        } else if record.queued_tasks > 0 {
            self.env.now()
        } else {
            // The record that shows the lease as waiting may still be on its way.
            last_freed.max(self.env.now().min(entry.seen().lease() + REPORT_LAG))
        }
    }

    /// This coordinator's tasks that are known to run on a device.
    fn started_on(&self, device: DeviceId) -> impl Iterator<Item = TaskId> {
        self.coordinator.leased_to(device).filter(move |task| self.started_since(*task, device).is_some())
    }

    fn started_since(&self, task: TaskId, device: DeviceId) -> Option<MonoTime> {
        let entry = self.store.get(task)?;
        running_since(self.env, self.holder, task, entry, entry.record().resolve().lease_to(device)?)
    }

    fn expect_input(&self, work: &ExpectedArrival) -> StageEstimate {
        let now = self.env.now();
        let planned = self.coordinator.transfers.get(work.holder, work.task).map_or(TimeSpan::ZERO, |it| it.takes);
        let delay = now.since(work.since);
        let is_stalled = delay > planned.max(HICCUP) && work.holder != self.env.me();
        let outlook = if is_stalled { WorkOutlook::Stalled } else { WorkOutlook::OnTime };
        // `work.since` is when the input is due, so at most one of `until_due` and `delay` is above zero.
        let until_due = work.since.since(now);
        StageEstimate { outlook, left: until_due + delay.percent(200) + work.takes }
    }

    fn expect_run(&self, work: &ExpectedArrival, entry: &RecordEntry, results: &RecentResults) -> StageEstimate {
        let now = self.env.now();
        let ran = now.since(work.since);
        let limit = self.coordinator.runs.advertised_pace(work.holder).takes(work.length.limit);
        // A task for a warm process is not compared with others of its job: the process may first have to load a model.
        let is_comparable = traits_of(self.env, entry).job.is_some() && !entry.coordinated().wants_warm_process();

        if is_comparable && now.since(last_healthy(work, results).unwrap_or(work.since)) > limit.max(HICCUP + HICCUP) {
            StageEstimate { outlook: WorkOutlook::Overdue, left: ran.percent(200) }
        } else if ran > work.takes {
            // The command is a long one, and is assumed to be half done.
            StageEstimate { outlook: WorkOutlook::OnTime, left: ran }
        } else {
            StageEstimate { outlook: WorkOutlook::OnTime, left: work.takes - ran }
        }
    }

    fn expect_results(&self, work: &ExpectedArrival, results: &RecentResults) -> StageEstimate {
        let me = self.env.me();
        let time = self.env.now().since(work.since);
        // The transfer is compared with the holder's latest one, and with the slowest one from any other peer.
        let usual = results.of(work.holder).next().map_or(TimeSpan::ZERO, |result| result.transit);
        let elsewhere = results.without(work.holder).filter(|it| it.device != me).map(|it| it.transit).max();
        let delay = time - usual - HICCUP.percent(50);

        if work.holder == me {
            StageEstimate { outlook: WorkOutlook::OnTime, left: TimeSpan::ZERO }
        } else if elsewhere.is_some_and(|transit| time > transit.percent(300) + HICCUP) {
            StageEstimate { outlook: WorkOutlook::Stalled, left: (time + work.takes).percent(200) }
        } else if delay > TimeSpan::ZERO {
            StageEstimate { outlook: WorkOutlook::Stalled, left: delay.percent(200) }
        } else {
            StageEstimate { outlook: WorkOutlook::OnTime, left: usual - time }
        }
    }

    /// The delay of a task, if this device can only wait for it.
    pub(crate) fn delay_of(&self, task: TaskId) -> Option<WorkDelay> {
        if !self.coordinator.takeovers.watched().contains(&task) {
            return None;
        }
        let entry = self.store.get(task)?;
        let work = self.expected_arrival(task).filter(|work| work.outlook != WorkOutlook::OnTime)?;

        let there = &self.devices.get(work.holder)?.capacity;
        let mut others = self.devices.all().filter(|record| record.device != work.holder);
        let may_repeat_elsewhere = others.any(|record| match work.stage {
            WorkStage::Delivers if record.device == self.env.me() => may_redo(self.env, entry, there, &record.capacity),
            _ => may_run_twice_on(self.env, entry, there) && may_run_twice_on(self.env, entry, &record.capacity),
        });
        if may_repeat_elsewhere {
            return None;
        }

        let (cause, since) = match (self.peers.unresponsive_since(self.env, work.holder), work.stage) {
            (Some(since), _) => (DelayCause::Silence, since),
            (None, WorkStage::AwaitsInput) => (DelayCause::Input, entry.seen().lease()),
            (None, WorkStage::Runs) => (DelayCause::Run, work.since),
            (None, WorkStage::Delivers) => (DelayCause::Results, work.since),
        };
        Some(WorkDelay { device: work.holder, cause, time: self.env.now().since(since) })
    }
}

/// When the latest result of a device arrived.
fn last_arrival(device: DeviceId, results: &RecentResults) -> MonoTime {
    results.of(device).next().map_or(MonoTime(0), |result| result.arrived)
}

/// When the holder last proved its health, with a command that began after this one and took an ordinary time.
pub(super) fn last_healthy(work: &ExpectedArrival, results: &RecentResults) -> Option<MonoTime> {
    let mut later = results.of(work.holder).filter(|result| result.began >= work.since);
    later.find(|result| result.length <= work.length.limit).map(|result| result.arrived)
}
