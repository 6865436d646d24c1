//! Keeps one device from spoiling a job (rule 24j). A device that lacks something fails fast, and so would get most of a
//! job's commands. Only the outcomes on other devices tell its failures from those of the commands. Nothing is stored.
//!
//! The *siblings* of a command are the other commands of its job. A device is *dropped* from a job if commands that failed
//! there have succeeded elsewhere. It is *proven* if a command of the job has succeeded there, and it is not dropped.

use super::faults::traits_of;
use super::jobs::JOBS_MAX;
use crate::core::LocalContext;
use crate::device::DeviceRecord;
use crate::id::{DeviceId, TaskId};
use crate::record::{AttemptOutcome, FactRecord};
use crate::store::RecordEntry;
use crate::task::{ErrorClass, RerunCause, RunSandboxes, TaskSpec, TaskTraits, may_rerun};
use crate::time::{MonoTime, TimeSpan};
use alloc::collections::BTreeMap;
use alloc::vec::Vec;

/// After this many failures and no success, a device gets no second tries: the job probably fails everywhere.
const FAILURES_MAX: u32 = 3;
/// After this many failures and no success, a device is suspected of failing a job that gets no second tries.
const FIRST_FAILURES: u32 = 2;
/// Most devices that try one command. A record keeps only a few outcomes (rule 9).
const TRIES_MAX: usize = 4;
/// A device stays in a job while it has this many successes for each of its `wrong_failures`, because some commands
/// fail by chance.
const SUCCESSES_PER_WRONG_FAILURE: u32 = 10;
/// A command that arrives this long after the end of all others belongs to another run of the job.
const RUN_GAP: TimeSpan = TimeSpan::from_secs(1);

/// The outcomes of one job on one device.
#[derive(Clone, Copy, Debug, Default)]
struct DeviceOutcomes {
    successes: u32,
    failures: u32,
    /// Failures of commands that then succeeded on another device.
    wrong_failures: u32,
}

impl DeviceOutcomes {
    const fn is_dropped(self) -> bool {
        self.wrong_failures > self.successes / SUCCESSES_PER_WRONG_FAILURE
    }

    const fn is_proven(self) -> bool {
        self.successes > 0 && !self.is_dropped()
    }
}

#[derive(Clone, Debug, Default)]
struct JobOutcomes {
    devices: BTreeMap<DeviceId, DeviceOutcomes>,
    last_end: MonoTime,
    has_failures: bool,
}

/// The outcomes of the latest jobs.
#[derive(Clone, Debug, Default)]
pub(super) struct SiblingOutcomes {
    jobs: BTreeMap<u64, JobOutcomes>,
    /// The job of each open lease of this coordinator.
    leases: BTreeMap<(DeviceId, TaskId), u64>,
}

/// The conclusions from a job's outcomes for one of its commands.
pub(super) struct SiblingEvidence<'a> {
    job: &'a JobOutcomes,
    leases: &'a BTreeMap<(DeviceId, TaskId), u64>,
    /// The devices on which the command has failed; empty unless another device may try it now.
    failed_on: Vec<DeviceId>,
    traits: TaskTraits,
}

/// Whether a command has failed in a way that says nothing about its cause.
fn is_plain_failure(outcome: &AttemptOutcome) -> bool {
    matches!(outcome.error, Some((ErrorClass::Task, _))) && outcome.is_measurement() && !outcome.is_over_own_limit()
}

/// The devices on which a task has failed without a known cause, since it was submitted or retried.
fn plain_failures(record: &FactRecord) -> impl Iterator<Item = DeviceId> {
    record.failures().filter(|(_, outcome)| is_plain_failure(outcome)).map(|(device, _)| device)
}

/// Whether a command could get a second try, on suitable devices.
fn may_try_again(traits: &TaskTraits) -> bool {
    traits.wants_second_try && may_rerun(traits, RerunCause::FailureInJob, RunSandboxes::BOTH).is_ok()
}

/// The job of a command whose outcome is compared with those of its siblings.
pub(super) fn compared_job(env: &LocalContext, entry: &RecordEntry) -> Option<u64> {
    let traits = traits_of(env, entry);
    if traits.wants_second_try || traits.is_job_command { traits.job } else { None }
}

impl SiblingOutcomes {
    pub(super) fn note_leased(&mut self, env: &LocalContext, entry: &RecordEntry, device: DeviceId, task: TaskId) {
        if let Some(job) = compared_job(env, entry) {
            self.leases.insert((device, task), job);
        }
    }

    pub(super) fn note_closed(&mut self, device: DeviceId, task: TaskId) {
        self.leases.remove(&(device, task));
    }

    /// Learns from the end of an attempt. Returns whether that may change the decisions about other commands.
    pub(super) fn learn(
        &mut self,
        now: MonoTime,
        id: u64,
        entry: &RecordEntry,
        holder: DeviceId,
        outcome: &AttemptOutcome,
    ) -> bool {
        use RerunCause::{Fallback, PassedOn, Suspension};
        if outcome.waits_for_data() || matches!(outcome.cause(), Some(PassedOn | Fallback | Suspension)) {
            return false;
        }

        if self.jobs.len() >= JOBS_MAX
            && !self.jobs.contains_key(&id)
            && let Some((&oldest, _)) = self.jobs.iter().min_by_key(|(_, job)| job.last_end)
        {
            self.jobs.remove(&oldest);
        }
        let job = self.jobs.entry(id).or_default();
        job.last_end = now;

        let own = job.devices.entry(holder).or_default();
        if !outcome.is_ok() {
            own.failures = own.failures.saturating_add(1);
            job.has_failures = true;
            // Only the first failures of a device without a success cross a threshold.
            return own.successes == 0 && own.failures <= FAILURES_MAX;
        }
        own.successes = own.successes.saturating_add(1);

        let mut is_news = own.successes == 1 && job.has_failures;
        for device in plain_failures(entry.record()).filter(|device| *device != holder) {
            let other = job.devices.entry(device).or_default();
            let was_dropped = other.is_dropped();
            other.wrong_failures = other.wrong_failures.saturating_add(1);
            is_news |= other.is_dropped() != was_dropped;
        }
        is_news
    }

    /// Forgets an earlier run of a job when a command arrives while no other runs: the user may have fixed something.
    pub(super) fn begin_run(&mut self, job: u64, entry: &RecordEntry) {
        if self.jobs.get(&job).is_some_and(|earlier| entry.seen().round() > earlier.last_end + RUN_GAP) {
            self.jobs.remove(&job);
        }
    }

    /// The evidence for a task with a record here; `None` unless a command of its job has failed.
    pub(super) fn evidence(&self, env: &LocalContext, entry: &RecordEntry) -> Option<SiblingEvidence<'_>> {
        self.evidence_for(|| traits_of(env, entry), entry.spec(), entry.record())
    }

    /// Like [`Self::evidence`], for any task.
    pub(super) fn evidence_for(
        &self,
        traits: impl FnOnce() -> TaskTraits,
        spec: &TaskSpec,
        record: &FactRecord,
    ) -> Option<SiblingEvidence<'_>> {
        // Reading the traits to find the job takes longer than this check.
        if !self.jobs.values().any(|job| job.has_failures) {
            return None;
        }
        let traits = traits();
        let job = self.jobs.get(&traits.job?).filter(|job| job.has_failures)?;

        let state = record.resolve();
        let may_move = state.settled.is_none()
            && state.failure().is_some_and(|(_, outcome)| is_plain_failure(outcome))
            && !spec.retry.retries(ErrorClass::Task)
            && may_try_again(&traits);
        let failed_on = if may_move { plain_failures(record).collect() } else { Vec::new() };
        Some(SiblingEvidence { job, leases: &self.leases, failed_on, traits })
    }
}

impl SiblingEvidence<'_> {
    fn on(&self, device: DeviceId) -> DeviceOutcomes {
        self.job.devices.get(&device).copied().unwrap_or_default()
    }

    /// Whether the command has just failed, and may be tried on another device.
    pub(super) const fn may_move(&self) -> bool {
        !self.failed_on.is_empty()
    }

    /// Whether a device fails commands of the job that succeed elsewhere.
    pub(super) fn is_dropped(&self, device: DeviceId) -> bool {
        self.on(device).is_dropped()
    }

    /// Whether a device has only failed while another one does better, and no second try could make up for that.
    pub(super) fn is_failing(&self, record: &DeviceRecord) -> bool {
        let there = self.on(record.device);
        let has_second_tries = may_try_again(&self.traits) && (self.traits.is_idempotent || record.capacity.confines());
        if has_second_tries || there.successes > 0 || there.failures < FIRST_FAILURES {
            return false;
        }

        // Another device does better if it mostly succeeds, or if it works on the job and has hardly failed. The second
        // case is needed because a device that fails fast would use up the job before the first success anywhere.
        let mut at_work = self.leases.iter().filter(|(_, job)| Some(**job) == self.traits.job);
        self.job.devices.values().any(|other| other.successes > other.failures)
            || at_work.any(|((device, _), _)| self.on(*device).failures < FIRST_FAILURES)
    }

    /// Whether commands of the job succeed on a device.
    pub(super) fn is_proven(&self, device: DeviceId) -> bool {
        self.on(device).is_proven()
    }

    /// Whether the failed command is worth a try on a device. `me` is the coordinator.
    pub(super) fn is_worth_trying(&self, record: &DeviceRecord, me: DeviceId) -> bool {
        let there = self.on(record.device);
        if self.failed_on.contains(&record.device) || self.failed_on.len() >= TRIES_MAX {
            return false;
        }
        // After a failure on a proven device, the command itself is probably at fault. It gets a second try on another
        // proven device, but no third.
        if self.failed_on.iter().any(|device| self.is_proven(*device)) {
            return there.is_proven() && self.failed_on.len() == 1;
        }

        // Failures come quickly, while the job's first success may take hours. So a device that is not proven yet may try
        // too: the coordinator, or, for the second try only, a device on which a repeated run can do no harm.
        let is_unknown = there.failures < FAILURES_MAX && !there.is_dropped();
        let is_confined = self.traits.is_idempotent || record.capacity.confines();
        let is_harmless_second_try = is_confined && self.failed_on.len() == 1;
        there.is_proven() || (is_unknown && (is_harmless_second_try || record.device == me))
    }
}
