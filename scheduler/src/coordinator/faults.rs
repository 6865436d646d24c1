//! Ranks the devices for a task by what has gone wrong on them (rule 23a). After a failure that was a device's fault, work
//! of its kind is kept away from the device for a while (rule 24c). A *kind of work* is a hash of the task's type and its
//! needs, such as the program of a command.

use super::Coordinator;
use super::jobs::{is_smaller, memory_needs};
use super::offer::{PlacementHistory, past};
use super::reruns::PendingRerun;
use super::siblings::{SiblingEvidence, compared_job};
use crate::core::{LocalContext, PendingWork};
use crate::device::{DeviceRecord, DeviceRecords};
use crate::id::{DeviceId, TaskId};
use crate::record::{AttemptOutcome, FactRecord};
use crate::session::PeerSessions;
use crate::store::{RecordEntry, RecordStore};
use crate::task::{ErrorClass, RerunCause, TaskNeeds, TaskSpec, TaskTraits};
use crate::time::{MonoTime, TimeSpan};
use alloc::borrow::Cow;
use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;

/// Most pairs of a kind of work and a device that are remembered.
const FAULTS_MAX: usize = 4_096;

/// When devices last failed work by their own fault, by kind of work. Not stored: a new coordinator finds out again.
#[derive(Clone, Debug, Default)]
pub(crate) struct FaultHistory {
    seen: BTreeMap<(u64, DeviceId), MonoTime>,
    last: MonoTime,
}

impl FaultHistory {
    fn note(&mut self, work: u64, device: DeviceId, now: MonoTime) {
        if self.seen.len() >= FAULTS_MAX {
            self.seen.pop_first();
        }
        self.seen.insert((work, device), now);
        self.last = now;
    }

    /// Whether no device was at fault lately, in which case a task's kind of work need not be computed.
    fn is_over(&self, now: MonoTime, pause: TimeSpan) -> bool {
        self.seen.is_empty() || now >= self.last + pause
    }
}

/// A task's needs, read once for each task that waits here: its payload may be long.
#[derive(Clone, Debug, Default)]
pub(crate) enum KnownNeeds {
    /// Not read yet.
    #[default]
    Unread,
    /// The task needs nothing beyond its type.
    Nothing,
    /// The task has further needs.
    These(Box<TaskNeeds>),
}

static NOTHING: TaskNeeds = TaskNeeds { program: String::new(), paths: Vec::new() };

/// Penalties of the devices that fit a task. The device with the fewest penalties wins.
pub(crate) struct DevicePenalties<'a> {
    env: &'a LocalContext,
    /// The faults of devices with any work.
    faults: &'a FaultHistory,
    past: PlacementHistory,
    /// The devices that were at fault with the task since it was submitted or retried.
    at_fault: BTreeSet<DeviceId>,
    needs: Cow<'a, TaskNeeds>,
    /// The kind of work, if any device was at fault lately.
    work: Option<u64>,
    /// When the task was submitted or retried. A device that has failed the same kind of work since then counts as tried.
    since: MonoTime,
    /// The memory that the task or its job has turned out to need.
    memory_need: u64,
    siblings: Option<SiblingEvidence<'a>>,
    rerun: Option<PendingRerun>,
}

// Each penalty, or objection, is one bit, and outweighs all lower ones together. So the sets of penalties of two devices
// can be compared as numbers.

/// The task must not run again there.
const BARRED: u16 = 256;
/// The owner does not grant the paths that the task uses.
const PATHS: u16 = 128;
/// The device has less memory than the task or its job has turned out to need.
const SMALL: u16 = 64;
/// The last holder has named the devices that should get the task, e.g. because they have its program, and this device
/// is not among them.
pub(super) const UNNAMED: u16 = 32;
/// The device was at fault with the task, or could not run the same kind of work, since the task was submitted or
/// retried. Or the task has failed, and is not worth a try there.
const TRIED: u16 = 16;
/// The device has failed commands of the job that succeeded elsewhere.
const DROPPED: u16 = 8;
/// The device has failed all its commands of a job that gets no second tries, while another device does better.
const FAILING: u16 = 4;
/// The device failed the task or crashed with it before.
const BLAMED: u16 = 2;
/// The device could not run the same kind of work lately, or has no success in the job of a failed command.
const FAULTY: u16 = 1;

impl DevicePenalties<'_> {
    /// How devices have dealt with the task so far.
    pub(crate) const fn past(&self) -> &PlacementHistory {
        &self.past
    }

    /// Whether the task must not run again on a device.
    pub(super) fn bars(&self, record: &DeviceRecord) -> bool {
        self.rerun.as_ref().is_some_and(|rerun| !rerun.permits(record))
    }

    /// Whether the last holder has passed the task on without starting it, because other devices have more of its programs.
    /// These devices are only preferred: if none of them has a free slot, the task goes elsewhere.
    pub(super) fn is_passed_on(&self) -> bool {
        self.rerun.as_ref().is_some_and(|rerun| rerun.mark.cause == RerunCause::PassedOn)
    }

    /// Whether the objections `against` a device are so serious that the task rather waits for a better device, even if
    /// the better device is overloaded or has just handed the task back.
    pub(crate) fn are_worth_waiting(&self, against: u16) -> bool {
        let awaits_program = self.rerun.as_ref().is_some_and(|rerun| rerun.mark.cause == RerunCause::AwaitsProgram);
        let is_failing = against & FAILING != 0;
        let is_unnamed = against & UNNAMED != 0;
        is_failing || (awaits_program && is_unnamed)
    }

    /// Whether placement would choose, among these devices, one that was not at fault with the task.
    pub(super) fn is_best_untried<'r>(&self, fitting: impl Iterator<Item = &'r DeviceRecord>) -> bool {
        fitting.map(|record| self.against(record)).min().is_some_and(|least| least & TRIED == 0)
    }

    /// The objections against a device; the greater, the worse.
    pub(crate) fn against(&self, record: &DeviceRecord) -> u16 {
        let device = record.device;
        let fault = self.work.and_then(|work| self.faults.seen.get(&(work, device)).copied());
        // A version that has rejected other payloads may accept this one.
        let has_untried_version = self.rerun.as_ref().is_some_and(|rerun| rerun.has_untried_version(device));
        let has_failed_similar = fault.is_some_and(|at| at >= self.since) && !has_untried_version;

        let mut penalties = 0;
        let mut add = |applies: bool, penalty| penalties |= if applies { penalty } else { 0 };
        add(!self.needs.are_granted(&record.capacity), PATHS);
        add(is_smaller(record, self.memory_need), SMALL);
        add(self.at_fault.contains(&device) || has_failed_similar, TRIED);
        add(self.past.blamed.contains(&device), BLAMED);
        add(fault.is_some_and(|at| self.env.now() < at + self.env.config().fault_pause), FAULTY);
        if let Some(rerun) = &self.rerun {
            add(!rerun.permits(record), BARRED);
            add(!rerun.mark.devices.is_empty() && !rerun.mark.names(device), UNNAMED);
        }
        if let Some(siblings) = &self.siblings {
            add(siblings.is_dropped(device), DROPPED);
            add(siblings.is_failing(record), FAILING);
            add(siblings.may_move() && !siblings.is_worth_trying(record, self.env.me()), TRIED);
            add(siblings.may_move() && !siblings.is_proven(device), FAULTY);
        }
        penalties
    }
}

/// The objection to a device that gets no more commands of a job (rule 24j).
pub const DROPPED_FROM_JOB: &str = "commands of this job failed there, and then succeeded on another device";

/// The objection to a device that only fails, in a job that gets no second tries.
pub const FAILING_IN_JOB: &str = "the job's first commands failed there or could not start, unlike elsewhere";

/// Why a device with objections is chosen only if no other one fits, in words.
pub(crate) const fn why_avoided(against: u16) -> &'static str {
    if against & BARRED != 0 {
        "another run there could repeat the effects of the last one, or its handler would reject the payload"
    } else if against & PATHS != 0 {
        "its owner does not grant the task's files"
    } else if against & SMALL != 0 {
        "a task of this job has needed more memory than the device has"
    } else if against & UNNAMED != 0 {
        "another device has a program that the task needs"
    } else if against & DROPPED != 0 {
        DROPPED_FROM_JOB
    } else if against & FAILING != 0 {
        FAILING_IN_JOB
    } else if against & BLAMED != 0 {
        "the task failed there, or the device crashed with it"
    } else {
        "it could not run this task, or a similar one, a moment ago"
    }
}

impl Coordinator {
    /// The objections to each device for a task with a record here.
    pub(crate) fn objections<'a>(
        &'a self,
        env: &'a LocalContext,
        peers: &PeerSessions,
        devices: &DeviceRecords,
        entry: &'a RecordEntry,
    ) -> DevicePenalties<'a> {
        let rerun = PendingRerun::of(env, devices, entry);
        DevicePenalties { rerun, ..self.objections_to(env, peers, Some(entry), entry.spec(), entry.record()) }
    }

    /// The objections to each device for any task. `entry` is its record here, if there is one.
    pub(crate) fn objections_to<'a>(
        &'a self,
        env: &'a LocalContext,
        peers: &PeerSessions,
        entry: Option<&'a RecordEntry>,
        spec: &TaskSpec,
        record: &FactRecord,
    ) -> DevicePenalties<'a> {
        let now = env.now();
        let needs = needs_of(env, entry, spec, record);
        let has_recent_faults = !self.faults.is_over(now, env.config().fault_pause);
        let job_memory_need = entry.map_or(0, |entry| self.jobs.memory_need(env, entry));
        let read_traits = || entry.map_or_else(|| env.read_traits(spec), |entry| traits_of(env, entry));

        DevicePenalties {
            env,
            faults: &self.faults,
            past: past(env, peers, record),
            at_fault: faults(record).map(|(device, _)| device).collect(),
            work: has_recent_faults.then(|| needs.work(&spec.task_type)),
            needs,
            since: entry.map_or(now, |entry| entry.seen().round()),
            memory_need: memory_needs(record).map(|(_, bytes)| bytes).fold(job_memory_need, u64::max),
            siblings: self.siblings.evidence_for(read_traits, spec, record),
            rerun: None,
        }
    }

    /// The devices that a task should be kept away from. They are part of the queue class in which the task waits.
    pub(super) fn kept_from(
        &self,
        env: &LocalContext,
        peers: &PeerSessions,
        devices: &DeviceRecords,
        entry: &RecordEntry,
    ) -> Vec<DeviceId> {
        let objections = self.objections(env, peers, devices, entry);
        let mut kept_from = objections.past.devices();

        let has_lessons = objections.work.is_some() || objections.memory_need > 0 || objections.siblings.is_some();
        if has_lessons || objections.rerun.is_some() || !objections.needs.paths.is_empty() {
            let against = devices.all().filter(|record| objections.against(record) & !(TRIED | BLAMED) != 0);
            kept_from.extend(against.map(|record| record.device));
        }
        kept_from
    }

    /// Learns from the end of an attempt whether its device can run this kind of work.
    pub(crate) fn learn_fault(
        &mut self,
        env: &LocalContext,
        store: &RecordStore,
        agenda: &mut PendingWork,
        task: TaskId,
        device: DeviceId,
        outcome: &AttemptOutcome,
    ) {
        let now = env.now();
        let fault = outcome.cause().filter(|cause| is_fault(*cause));
        let Some(entry) = store.get(task) else { return };
        self.jobs.learn(env, entry, outcome);

        // A device that ran out of memory can still do this work with fewer tasks beside it.
        if outcome.memory_need().is_some() {
            return;
        }
        if fault.is_none() && matches!(outcome.error, Some((ErrorClass::InvalidPayload, _))) {
            self.forget_rejections(env, entry);
        }
        // An end without a fault matters only if it is a success, which clears a recent fault of the device.
        if fault.is_none() && (!outcome.is_ok() || self.faults.is_over(now, env.config().fault_pause)) {
            return;
        }

        let work = read_needs(env, entry.spec(), entry.record()).work(&entry.spec().task_type);
        if fault.is_none() {
            self.faults.seen.remove(&(work, device));
            return;
        }

        let is_news = !self.faults.seen.contains_key(&(work, device));
        self.faults.note(work, device, now);
        if is_news && self.queue.len() > 0 {
            // Waiting tasks of this kind must not hold up others that the device can run.
            agenda.recheck_all(store.open().iter().copied());
        }
    }

    /// Clears the devices that have rejected a task's payload. The last version has rejected it, too, so the payload is at
    /// fault.
    fn forget_rejections(&mut self, env: &LocalContext, entry: &RecordEntry) {
        let work = read_needs(env, entry.spec(), entry.record()).work(&entry.spec().task_type);
        for (device, _) in faults(entry.record()).filter(|(_, cause)| *cause == RerunCause::RejectedPayload) {
            self.faults.seen.remove(&(work, device));
        }
    }

    /// Learns from the end of an attempt for the other commands of its job. Returns whether to evaluate them again.
    pub(crate) fn learn_for_siblings(
        &mut self,
        env: &LocalContext,
        entry: &RecordEntry,
        holder: DeviceId,
        outcome: &AttemptOutcome,
    ) -> bool {
        let job = compared_job(env, entry);
        job.is_some_and(|job| self.siblings.learn(env.now(), job, entry, holder, outcome))
    }

    /// How the next lease, to the device `to`, is counted after a failure. `Some(n)` if the failure is put down to the last
    /// device and not to the task: the lease then uses up no attempt, and adds `n` to the task's losses. `None` if the
    /// lease is a new attempt, or if there was no failure.
    pub(super) fn handed_over(
        &self,
        env: &LocalContext,
        peers: &PeerSessions,
        devices: &DeviceRecords,
        entry: &RecordEntry,
        to: DeviceId,
    ) -> Option<u32> {
        let (_, outcome) = entry.record().resolve().failure()?;
        match outcome.cause() {
            None => self.siblings.evidence(env, entry)?.may_move().then_some(0),
            Some(RerunCause::PassedOn) => Some(0),
            Some(RerunCause::AwaitsProgram | RerunCause::Placeholder | RerunCause::Fallback) => Some(1),
            Some(RerunCause::Suspension) => Some(1),
            Some(cause) if cause.is_kill() => Some(1),
            Some(_) => {
                let objections = self.objections(env, peers, devices, entry);
                objections.is_best_untried(devices.get(to).into_iter()).then_some(0)
            }
        }
    }
}

/// The traits of a task, read once for each command that waits here.
pub(crate) fn traits_of(env: &LocalContext, entry: &RecordEntry) -> TaskTraits {
    entry.coordinated().traits.as_deref().copied().unwrap_or_else(|| env.read_traits(entry.spec()))
}

/// The needs of any task. `entry` is its record here, if there is one.
pub(super) fn needs_of<'a>(
    env: &LocalContext,
    entry: Option<&'a RecordEntry>,
    spec: &TaskSpec,
    record: &FactRecord,
) -> Cow<'a, TaskNeeds> {
    match entry.map(|entry| &entry.coordinated().needs) {
        Some(KnownNeeds::These(needs)) => Cow::Borrowed(&**needs),
        Some(KnownNeeds::Nothing) => Cow::Borrowed(&NOTHING),
        Some(KnownNeeds::Unread) | None => Cow::Owned(read_needs(env, spec, record)),
    }
}

fn read_needs(env: &LocalContext, spec: &TaskSpec, record: &FactRecord) -> TaskNeeds {
    let payload = record.resolve().submitted.map_or(&[][..], |submitted| &submitted.payload);
    (env.config().read_needs)(spec, payload)
}

/// Reads the needs and the traits of a task that starts to wait here.
pub(super) fn learn_needs(env: &LocalContext, entry: &mut RecordEntry) {
    if matches!(entry.coordinated().needs, KnownNeeds::Unread) {
        let needs = read_needs(env, entry.spec(), entry.record());
        let known = if needs == NOTHING { KnownNeeds::Nothing } else { KnownNeeds::These(Box::new(needs)) };
        entry.coordinated_mut().needs = known;
        // Only the traits of commands are cached; those of other tasks are quick to read.
        let traits = (entry.spec().task_type == "command").then(|| Box::new(env.read_traits(entry.spec())));
        entry.coordinated_mut().traits = traits;
    }
}

/// Whether a cause speaks against the device. With the other causes, the device would run the task if no other could.
pub(super) const fn is_fault(cause: RerunCause) -> bool {
    !matches!(cause, RerunCause::PassedOn | RerunCause::AwaitsProgram | RerunCause::Fallback | RerunCause::Suspension)
}

/// The faults of devices with a task, since it was submitted or retried.
pub(super) fn faults(record: &FactRecord) -> impl Iterator<Item = (DeviceId, RerunCause)> {
    let causes = record.failures().filter_map(|(device, outcome)| Some((device, outcome.cause()?)));
    causes.filter(|(_, cause)| is_fault(*cause))
}
