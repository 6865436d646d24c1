//! Decides what follows a failed attempt: another device, the same one, a retry, or the end of the task (rule 24c).
//! [`may_rerun`] says which devices are permitted; this module only chooses the moment.

use super::crash::crashes;
use super::faults::{DevicePenalties, faults, traits_of};
use super::jobs::{is_too_small, memory_needs};
use super::next_action::{DecisionInputs, LOSS_PAUSE, LOSSES_FREE, NextAction};
use crate::core::LocalContext;
use crate::device::{DeviceRecord, DeviceRecords};
use crate::id::{DeviceId, Epoch};
use crate::placement::{PlacementCandidate, fits, fits_soon};
use crate::record::{AttemptOutcome, ClosedFact, FactRecord, LeaseEnd, LeasedFact, ReleaseReason, RerunMark};
use crate::schedule::RUN_KEY_PREFIX;
use crate::service::{could_run, is_replica};
use crate::session::{PeerLiveness, PeerSession};
use crate::store::RecordEntry;
use crate::task::{RerunCause, RunSandboxes, TaskSpec, TaskTraits, may_rerun};
use crate::time::TimeSpan;
use alloc::vec::Vec;

/// Pause before a device that killed a task gets it again, if no other one fits; multiplied by the number of times.
const KILLED_PAUSE: TimeSpan = TimeSpan::from_secs(1);

/// A task that has failed on the online devices, e.g. for lack of its program, waits this long for an offline device that
/// might do better. Most dropouts are shorter. The price is that a task that can run nowhere, e.g. because the name of its
/// program is mistyped, fails that much later.
const ABSENCE_MAX: TimeSpan = TimeSpan::from_secs(120);

/// The conditions under which a task runs again after its latest failure. They last until a device starts it.
pub(super) struct PendingRerun {
    epoch: Epoch,
    pub(super) mark: RerunMark,
    traits: TaskTraits,
    /// The retry policy covers the failure, whatever its cause.
    is_retried: bool,
    was_sandboxed: bool,
}

impl PendingRerun {
    pub(super) fn of(env: &LocalContext, devices: &DeviceRecords, entry: &RecordEntry) -> Option<Self> {
        let spec = entry.spec();
        let record = entry.record();
        let state = record.resolve();
        if state.lease.is_none() || state.settled.is_some() {
            return None;
        }

        let originals = record.leases().filter(|lease| lease.epoch > state.floor && lease.copy_of.is_none());
        let lease = originals.filter(|lease| may_have_started(record, lease)).max_by_key(|lease| lease.epoch)?;
        let outcome = record.outcome(lease.epoch).filter(|outcome| !outcome.is_ok())?;

        let traits = traits_of(env, entry);
        let mark = match outcome.rerun_mark() {
            Some(mark) => mark,
            None if traits.wants_second_try => RerunCause::FailureInJob.into(),
            None => return None,
        };
        Some(Self {
            epoch: lease.epoch,
            mark,
            traits,
            is_retried: is_retried(spec, lease, outcome),
            was_sandboxed: were_failures_sandboxed(record, devices),
        })
    }

    /// Whether the device has a version of the handler that has not rejected the task's payload.
    pub(super) fn has_untried_version(&self, device: DeviceId) -> bool {
        self.mark.cause == RerunCause::RejectedPayload && self.mark.names(device)
    }

    /// Whether the task may run on this device.
    pub(super) fn permits(&self, record: &DeviceRecord) -> bool {
        let cause = match self.mark.cause {
            _ if self.is_retried => RerunCause::RetrySetting,
            // The mark lists the devices with another version of the handler. All others would reject the payload, too.
            RerunCause::RejectedPayload if !self.has_untried_version(record.device) => return false,
            // The mark lists the devices that are known to have the missing program. That any other device would do better
            // is only a guess, so the stricter conditions for a suspicion apply.
            RerunCause::MissingProgram | RerunCause::MissingInPipeline if !self.mark.names(record.device) => {
                RerunCause::SuspectedDevice
            }
            cause => cause,
        };
        let sandboxes = RunSandboxes { earlier: self.was_sandboxed, next: record.capacity.confines() };
        may_rerun(&self.traits, cause, sandboxes).is_ok()
    }
}

/// Whether the holder of a lease may have started its attempt.
fn may_have_started(record: &FactRecord, lease: &LeasedFact) -> bool {
    match record.close_of(lease) {
        Some(LeaseEnd::Released(why)) => !matches!(why, ReleaseReason::Refused { .. } | ReleaseReason::Stale),
        Some(LeaseEnd::Finished(outcome)) => {
            !outcome.waits_for_data() && outcome.cause() != Some(RerunCause::NotStarted)
        }
        None => true,
    }
}

/// Whether all attempts of this round that started and failed are known to have run in a sandbox.
pub(crate) fn were_failures_sandboxed(record: &FactRecord, devices: &DeviceRecords) -> bool {
    let mut started = record.failures().filter(|(_, outcome)| outcome.has_started());
    !record.may_lack_ends()
        && started.all(|(device, _)| devices.get(device).is_some_and(|record| record.capacity.confines()))
}

fn is_retried(spec: &TaskSpec, lease: &LeasedFact, outcome: &AttemptOutcome) -> bool {
    outcome.error.as_ref().is_some_and(|(class, _)| spec.retry.retries(*class))
        && !outcome.is_over_own_limit()
        && lease.attempt <= spec.retry.max_retries
}

/// Whether another device may run a task that has failed on one.
#[derive(PartialEq)]
enum AlternativeDevice {
    /// A device fits and has not been tried.
    Ready,
    /// A device would fit, but has been silent for a moment, or has just handed the task back.
    Silent,
    /// A device would fit, but is overloaded or installs the software; or its link or this device's link is down.
    Absent,
    /// No other device is worth a try.
    No,
}

/// Whether a device that has just refused a task counts as unfit.
#[derive(Clone, Copy, PartialEq)]
enum Refusals {
    Count,
    Ignore,
}

impl DecisionInputs<'_> {
    /// The next step after an attempt has failed.
    pub(super) fn after_failure(
        &self,
        lease: &LeasedFact,
        closed: &ClosedFact,
        outcome: &AttemptOutcome,
    ) -> NextAction {
        use RerunCause as Cause;
        let ended = self.entry.seen().end();
        let fail = || NextAction::fail(closed.epoch, outcome);
        let is_lost_too_often = lease.losses >= self.env.config().releases_max;

        // The step that the cause of the failure calls for, which may be to fail the task. `None` leaves the decision to
        // the retry policy, and then to the second try that a command of a job may get.
        let step_for_cause = match outcome.cause() {
            Some(Cause::OutOfMemory | Cause::SuspectedMemory)
                if outcome.memory_need().is_some() && !is_lost_too_often =>
            {
                Some(self.with_more_memory().unwrap_or_else(fail))
            }
            Some(Cause::Kill | Cause::SuspectedKill | Cause::OutOfMemory | Cause::SuspectedMemory) => {
                Some(if is_lost_too_often { fail() } else { self.after_kill().unwrap_or_else(fail) })
            }
            Some(Cause::PassedOn | Cause::AwaitsProgram | Cause::Placeholder | Cause::Fallback | Cause::Suspension) => {
                let pause = TimeSpan(LOSS_PAUSE.0 * u64::from(lease.losses.saturating_sub(LOSSES_FREE)));
                Some(if is_lost_too_often { fail() } else { self.lease_from(ended + pause) })
            }
            Some(cause) => self.on_other_device(cause),
            None => None,
        };
        step_for_cause
            .or_else(|| self.retry_by_policy(lease, outcome))
            .or_else(|| self.on_other_device(Cause::FailureInJob))
            .unwrap_or_else(fail)
    }

    /// The retry after its delay; `None` if the task's retry policy does not cover the failure.
    fn retry_by_policy(&self, lease: &LeasedFact, outcome: &AttemptOutcome) -> Option<NextAction> {
        let spec = self.entry.spec();
        let ended = self.entry.seen().end();
        // A replica of a service that ran for a long time is not in a crash loop, so it gets the shortest delay.
        let has_served = is_replica(spec) && outcome.run > spec.retry.max_delay;
        let delay = if has_served { spec.retry.base_delay } else { spec.retry.delay(self.task, lease.attempt) };
        is_retried(spec, lease, outcome).then(|| self.lease_from(ended + delay))
    }

    /// Fails a task that is due for a lease, if it must not run again on any device that could run it.
    pub(super) fn without_permitted_device(&self) -> Option<NextAction> {
        let rerun = PendingRerun::of(self.env, self.devices, self.entry)?;
        let able = Vec::from_iter(self.devices.all().filter(|record| self.could_run(record)));
        let outcome = self.entry.record().outcome(rerun.epoch)?;
        (!able.is_empty() && !able.iter().any(|record| rerun.permits(record)))
            .then(|| NextAction::fail(rerun.epoch, outcome))
    }

    fn could_run(&self, record: &DeviceRecord) -> bool {
        self.peers.members().may_run(record.device) && could_run(self.entry.spec(), record)
    }

    /// The next step after a kill; `None` if the task has reached its crash limit.
    fn after_kill(&self) -> Option<NextAction> {
        let record = self.entry.record();
        let kills = faults(record).filter(|(_, cause)| cause.is_kill()).count() + crashes(self.env, self.peers, record);
        let limit = self.entry.spec().retry.crash_limit as usize;

        // Memory that was short may be free a little later.
        let times = if self.other_device() == AlternativeDevice::Ready { 0 } else { kills as u64 };
        let due = self.entry.seen().end() + TimeSpan(KILLED_PAUSE.0.saturating_mul(times));
        (limit == 0 || kills < limit).then(|| self.lease_from(due))
    }

    /// The next step after a lack of memory; `None` if no device has as much as the task needs (rule 24g).
    fn with_more_memory(&self) -> Option<NextAction> {
        let now = self.env.now();
        let needs = Vec::from_iter(memory_needs(self.entry.record()));
        let large = self.devices.all().filter(|record| !is_too_small(record, &needs) && self.could_run(record));
        let large: Vec<_> = large.map(|record| record.device).collect();

        if large.iter().any(|device| self.is_online(*device)) {
            return Some(NextAction::Lease);
        }
        (!large.is_empty() && now < self.entry.seen().end() + ABSENCE_MAX)
            .then(|| NextAction::Wait(now + self.env.config().dead))
    }

    /// The next step toward a try on another device; `None` if no other device can do better.
    fn on_other_device(&self, cause: RerunCause) -> Option<NextAction> {
        let now = self.env.now();
        let ended = self.entry.seen().end();
        let dead = self.env.config().dead;
        let siblings = match cause {
            // A failure without a known cause gets another try only if the outcomes of the job's other commands, the
            // siblings, allow it.
            RerunCause::FailureInJob => {
                let evidence = self.coordinator.siblings.evidence(self.env, self.entry)?;
                if !evidence.may_move() {
                    return None;
                }
                Some(evidence)
            }
            _ => None,
        };

        let waits = match (self.other_device(), siblings) {
            (AlternativeDevice::Ready, _) => return Some(NextAction::Lease),
            (AlternativeDevice::No, _) => false,
            // An error of the command itself is more likely, so only a device that has proved itself is worth a wait.
            (_, Some(siblings)) => {
                let own = self.devices.own();
                let is_worth = |record: &DeviceRecord| siblings.is_worth_trying(record, own.device);
                let is_proven = |record: &DeviceRecord| siblings.is_proven(record.device) && is_worth(record);
                // This device is worth a wait, too, while it installs the task's software. A device that already has the
                // program, such as a phone with its own build, can fail the command long before that is done.
                let is_installing = self.entry.spec().required_permissions.iter().any(|it| own.capacity.installs(it));
                let waits_for_this_device = is_installing && is_worth(own);
                waits_for_this_device || (self.devices.all().any(is_proven) && now < ended + ABSENCE_MAX)
            }
            // A silent device gets one fixed period to answer: the time after which a peer counts as lost.
            (AlternativeDevice::Silent, None) if now < ended + dead => return Some(NextAction::Wait(ended + dead)),
            (AlternativeDevice::Silent, None) => false,
            // A mere suspicion that another device would do better does not justify a long wait.
            (AlternativeDevice::Absent, None) => cause != RerunCause::SuspectedDevice,
        };
        // No event marks the end of the wait, so the task is evaluated again.
        waits.then_some(NextAction::Wait(now + dead))
    }

    fn is_online(&self, device: DeviceId) -> bool {
        device == self.env.me() || self.peers.is_up(device)
    }

    /// Whether other devices may run the task without this device: it came from them, went to them, or is a scheduled
    /// run that they may submit themselves.
    fn may_run_elsewhere(&self) -> bool {
        let me = self.env.me();
        let spec = self.entry.spec();
        let is_scheduled = spec.idempotency_key.as_ref().is_some_and(|key| key.starts_with(RUN_KEY_PREFIX));
        let was_leased_elsewhere = self.entry.record().leases().any(|lease| lease.to != me);
        !is_replica(spec) && (is_scheduled || was_leased_elsewhere || self.entry.acceptors().any(|by| by != me))
    }

    /// Whether another device should be tried: placement would choose one that was not at fault with the task.
    fn other_device(&self) -> AlternativeDevice {
        let objections = self.coordinator.objections(self.env, self.peers, self.devices, self.entry);
        let is_online = |device| self.is_online(device);
        let is_left_to_others = self.peers.hears_nobody() && self.may_run_elsewhere();
        let is_awaited = |since| self.env.now() < since + ABSENCE_MAX || is_left_to_others;
        let may_return = |device| self.peers.get(device).and_then(PeerSession::silent_since).is_some_and(is_awaited);

        if self.would_pick_untried(&objections, Refusals::Count, fits, is_online) {
            AlternativeDevice::Ready
        } else if self.would_pick_untried(&objections, Refusals::Ignore, fits, |device| self.is_not_lost(device)) {
            AlternativeDevice::Silent
        } else if self.would_pick_untried(&objections, Refusals::Count, fits, may_return)
            || self.would_pick_untried(&objections, Refusals::Count, fits_soon, is_online)
        {
            AlternativeDevice::Absent
        } else {
            AlternativeDevice::No
        }
    }

    /// Whether the best of the eligible devices that fit is one that was not at fault with the task.
    fn would_pick_untried(
        &self,
        objections: &DevicePenalties<'_>,
        refusals: Refusals,
        fits: Fits,
        is_eligible: impl Fn(DeviceId) -> bool,
    ) -> bool {
        objections.is_best_untried(self.devices.all().filter(|record| {
            let refused =
                objections.bars(record) || (refusals == Refusals::Count && objections.past().is_refused_by(record));
            let may_run = self.peers.members().may_run(record.device);
            let candidate = PlacementCandidate { refused, may_run, ..PlacementCandidate::new(record) };
            is_eligible(record.device) && fits(self.entry.spec(), &candidate)
        }))
    }

    fn is_not_lost(&self, device: DeviceId) -> bool {
        device == self.env.me()
            || self.peers.get(device).is_some_and(|peer| !matches!(peer.life(), PeerLiveness::Lost { .. }))
    }
}

/// [`fits`] or [`fits_soon`].
type Fits = fn(&TaskSpec, &PlacementCandidate<'_>) -> bool;
