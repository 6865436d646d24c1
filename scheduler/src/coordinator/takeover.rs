//! Keeps one device from making a job late (rule 28e). A slot that would stay idle takes over the work that is expected
//! to arrive last, like the backup tasks of MapReduce. It gets a copy of the attempt if [`may_rerun`] allows that, and
//! otherwise the lease itself if the command has not started.
//!
//! Such a copy is a *backup*. A *recall* asks the holder to hand back a lease that has not started. A *trial* is a backup
//! with a time limit, which finds out whether an overdue command is long or its device has become slow.

mod arrival;
mod ledger;
mod plan;

pub use arrival::{DelayCause, WorkDelay};
pub(super) use ledger::TakeoverLedger;

use super::chooser::DeviceChooser;
use super::faults::traits_of;
use super::next_action::{DecisionInputs, NextAction};
use super::offer::{DeviceOffer, LeaseRoom};
use super::place::ASK_PATIENCE;
use super::slow_devices::fits_when_free;
use super::{Coordinator, is_job_with_data};
use crate::core::{LocalContext, Scheduler};
use crate::device::Capacity;
use crate::id::{DeviceId, TaskId};
use crate::message::{MoveOffer, PeerMessage};
use crate::queue::TaskClass;
use crate::record::{LeaseEnd, LeasedFact};
use crate::store::RecordEntry;
use crate::task::{Priority, RerunCause, RunSandboxes, may_rerun};
use crate::time::TimeSpan;
use crate::timers::TimerKind;
use alloc::collections::BTreeMap;
use arrival::WorkOutlook;
use ledger::TrialPair;

/// Younger leases are left alone unless their data travels, so that short commands cost no search.
const AGE_MIN: TimeSpan = TimeSpan::from_ms(500);
/// Interval of the search, unless news trigger one earlier.
const SEARCH_EVERY: TimeSpan = TimeSpan::from_ms(250);
/// The longest time that a recall is expected to take on a link that transfers fill.
const RECALL_TIME: TimeSpan = TimeSpan::from_secs(4);

/// Whether a task may get a copy. A task with a GPU or a sensor gets none: speed is not what matters there, and the
/// sandbox gives the task access to more than its own files.
fn may_run_twice(env: &LocalContext, entry: &RecordEntry, cause: RerunCause, sandboxes: RunSandboxes) -> bool {
    let needs = &entry.spec().requirements;
    let traits = traits_of(env, entry);
    (entry.spec().may_be_copied() || traits.is_bulk && may_rerun(&traits, cause, sandboxes).is_ok())
        && !needs.exclusive
        && !needs.requires_gpu
        && needs.requires_sensors.is_empty()
}

/// Whether `device` may run a task while another device runs it too. The other device's sandbox is taken for granted, so
/// both devices have to be checked.
pub(crate) fn may_run_twice_on(env: &LocalContext, entry: &RecordEntry, device: &Capacity) -> bool {
    may_run_twice(env, entry, RerunCause::SlowDevice, RunSandboxes { earlier: true, next: device.confines() })
}

/// Whether a command that has succeeded on one device may run again on another, because its results do not arrive.
pub(crate) fn may_redo(env: &LocalContext, entry: &RecordEntry, earlier: &Capacity, next: &Capacity) -> bool {
    let sandboxes = RunSandboxes { earlier: earlier.confines(), next: next.confines() };
    may_run_twice(env, entry, RerunCause::SlowResults, sandboxes)
}

/// Whether an idle slot may take a task over: it is a command of a job, or it computes and has asked for copies.
fn is_watched(env: &LocalContext, entry: &RecordEntry) -> bool {
    let is_job_command = entry.coordinated().size.is_some() && traits_of(env, entry).is_job_command;
    is_job_command || entry.spec().may_be_copied() && entry.spec().computes()
}

impl Coordinator {
    /// Whether this device has given itself a copy in place of results that do not arrive. The first run is over, so the
    /// conditions for running beside it do not apply.
    pub(crate) fn redoes(&self, task: TaskId, entry: &RecordEntry) -> bool {
        entry.record().resolve().lease.is_some_and(|first| self.takeovers.delivers_since(first.to, task).is_some())
    }
}

impl DecisionInputs<'_> {
    /// Watches an attempt, if its coordinator would otherwise only wait for it.
    pub(super) fn or_watch(&self, lease: &LeasedFact, otherwise: NextAction) -> NextAction {
        let NextAction::Wait(until) = otherwise else { return otherwise };
        if lease.by != self.env.me() || self.state.closed.is_some() || !is_watched(self.env, self.entry) {
            return otherwise;
        }

        let from = self.entry.seen().lease() + AGE_MIN;
        if self.env.now() < from && self.coordinator.transfers.get(lease.to, self.task).is_none() {
            return NextAction::Wait(until.min(from));
        }
        NextAction::Watch(until)
    }
}

impl Scheduler {
    /// Gives idle slots the work that is expected last.
    pub(super) fn take_over_late_work(&mut self) {
        let now = self.env.now();
        if !self.coordinator.takeovers.begin_search(now, now + SEARCH_EVERY) {
            return;
        }
        self.agenda.set_earlier(TimerKind::Copies, now + SEARCH_EVERY);
        for TrialPair { device, holder } in self.coordinator.takeovers.failed_trials(now) {
            // The count 0 tells `device` to stop its copies of the attempts that run on `holder`.
            self.send_move(device, MoveOffer { count: 0, to: holder });
        }

        let mut recalls = BTreeMap::<DeviceId, u32>::new();
        for work in self.chooser().latest_work() {
            let is_recalled = self.chooser().should_recall(&work, recalls.values().sum());
            if is_recalled {
                *recalls.entry(work.holder).or_default() += 1;
            }
            if is_recalled && work.outlook == WorkOutlook::Stalled {
                self.coordinator.takeovers.avoid(work.job, work.holder, now, RECALL_TIME);
            }

            let Some(plan) = self.chooser().plan_backup(&work) else { continue };
            let device = plan.backup.device;
            if plan.room == LeaseRoom::Yes {
                self.coordinator.takeovers.begin_backup(work.task, plan.backup);
                self.lease_copy(work.task, device, plan.score_ppm);
                self.settle_dirty();
                continue;
            }

            // The best device has granted no credit yet. The search ends here, and is repeated after its answer.
            if plan.room == LeaseRoom::Unknown {
                let count = self.coordinator.takeovers.watched().len() as u32;
                self.coordinator.want(&self.env, &mut self.agenda, device, count, Priority::Background);
            }
            self.agenda.set_earlier(TimerKind::Copies, now + ASK_PATIENCE);
            break;
        }

        for (holder, count) in recalls {
            self.send_move(holder, MoveOffer { count, to: self.env.me() });
        }
    }

    pub(super) fn send_move(&mut self, holder: DeviceId, offer: MoveOffer) {
        if holder == self.env.me() {
            self.handle_move(holder, offer);
        } else {
            self.agenda.send(holder, PeerMessage::Move(offer));
        }
    }
}

impl DeviceChooser<'_> {
    /// Keeps a command from the devices that hold up its job or have just returned it, while another device can do it.
    pub(super) fn skip_late_devices(&self, entry: &RecordEntry, class: TaskClass, offers: &mut [DeviceOffer<'_>]) {
        if !is_watched(self.env, entry) {
            return;
        }

        let now = self.env.now();
        let job = self.coordinator.takeovers.job(ledger::job_key(self.env, entry));
        let may_wait = self.coordinator.queue.held_since(class).is_none_or(|since| now < since + RECALL_TIME);

        let returned = entry.record().resolve().closed.filter(|closed| {
            matches!(closed.close, LeaseEnd::Released(_)) && may_wait && is_job_with_data(self.env, entry)
        });
        // If the job avoids the device that returned the command, the command was recalled because the transfer of its
        // input had stalled. It should then run on this device, which has the input.
        let is_recalled = returned.zip(job).is_some_and(|(closed, job)| job.avoids(closed.by, now));

        let is_late = |offer: &DeviceOffer<'_>| {
            let device = offer.candidate.record.device;
            job.is_some_and(|job| job.avoids(device, now))
                || returned.is_some_and(|closed| closed.by == device)
                || (is_recalled && device != self.env.me())
                || self.peers.unresponsive_since(self.env, device).is_some()
        };
        if !offers.iter().any(is_late) {
            return;
        }

        let has_alternative = offers.iter().any(|offer| {
            let takes_leases =
                offer.room.may_be() || self.coordinator.open_leases_at(offer.candidate.record.device) > 0;
            takes_leases && !is_late(offer) && !offer.avoid && fits_when_free(entry.spec(), offer)
        });
        if has_alternative {
            for offer in offers.iter_mut().filter(|offer| is_late(offer)) {
                offer.room = LeaseRoom::No;
                offer.avoid = true;
            }
        }
    }
}
