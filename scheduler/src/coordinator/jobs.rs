//! Learns from some tasks of a job for its other ones: how long they take (rule 22c), and how much memory they need
//! (rule 24g). Nothing of this is stored.

use super::Coordinator;
use super::chooser::DeviceChooser;
use super::faults::{needs_of, traits_of};
use crate::core::LocalContext;
use crate::device::DeviceRecord;
use crate::id::DeviceId;
use crate::record::{AttemptOutcome, FactRecord};
use crate::reservation::{Reservation, ReservationNote};
use crate::service::is_replica;
use crate::store::{RecordEntry, RecordStore};
use crate::time::MonoTime;
use alloc::collections::BTreeMap;

/// Most jobs that are remembered.
pub(super) const JOBS_MAX: usize = 64;
/// The need is halved after this many successes, because one file may be much larger than all others.
const PATIENCE_FIRST: u32 = 8;

/// The memory that each task of a job is taken to need.
#[derive(Clone, Copy, Debug)]
struct MemoryLesson {
    bytes: u64,
    /// A task that arrives later belongs to another run of the job.
    until: MonoTime,
    successes: u32,
    /// The successes after which the need is halved. Grows whenever that was wrong.
    patience: u32,
    was_halved: bool,
}

/// The knowledge about jobs.
#[derive(Clone, Debug, Default)]
pub(super) struct JobLessons {
    memory: BTreeMap<u64, MemoryLesson>,
    /// The job to which the run times of commands belong.
    timed: Option<u64>,
}

/// Identifies the job of a task: its batch, its `map`, or else its kind of work.
pub(super) fn job_of(env: &LocalContext, entry: &RecordEntry) -> u64 {
    let spec = entry.spec();
    traits_of(env, entry)
        .job
        .unwrap_or_else(|| needs_of(env, Some(entry), spec, entry.record()).kind.work(&spec.task_type))
}

/// The needs that holders have found when a task ran out of memory, since it was submitted or retried.
pub(super) fn memory_needs(record: &FactRecord) -> impl Iterator<Item = (DeviceId, u64)> {
    record.failures().filter_map(|(device, outcome)| Some((device, outcome.memory_need()?)))
}

/// Whether a device is known to have less memory in total.
pub(super) fn is_smaller(record: &DeviceRecord, bytes: u64) -> bool {
    record.capacity.memory_total_bytes.is_some_and(|total| total < bytes)
}

/// Whether a task with these needs has failed alone on a device, or needs clearly more than it has. One of about the
/// same size may have more free.
pub(super) fn is_too_small(record: &DeviceRecord, needs: &[(DeviceId, u64)]) -> bool {
    needs
        .iter()
        .any(|(holder, bytes)| is_smaller(record, if *holder == record.device { *bytes } else { bytes / 4 * 3 }))
}

impl JobLessons {
    fn lesson(&self, env: &LocalContext, entry: &RecordEntry) -> Option<(u64, MemoryLesson)> {
        let applies = |lesson: &MemoryLesson| entry.seen().round() < lesson.until && !is_replica(entry.spec());
        let job = self.memory.values().any(applies).then(|| job_of(env, entry))?;
        Some((job, self.memory.get(&job).copied().filter(applies)?))
    }

    /// The memory that the tasks of this task's job need; 0 if none has run out of it.
    pub(super) fn memory_need(&self, env: &LocalContext, entry: &RecordEntry) -> u64 {
        self.lesson(env, entry).map_or(0, |(_, lesson)| lesson.bytes)
    }

    /// Learns from the end of an attempt.
    pub(super) fn learn(&mut self, env: &LocalContext, entry: &RecordEntry, outcome: &AttemptOutcome) {
        let (need, until) = (outcome.memory_need(), env.now() + env.config().fault_pause);
        let first = |bytes| MemoryLesson { bytes, until, successes: 0, patience: PATIENCE_FIRST, was_halved: false };
        let known = self.lesson(env, entry).or_else(|| need.map(|bytes| (job_of(env, entry), first(bytes))));
        let Some((job, mut lesson)) = known else { return };

        lesson.until = until;
        lesson.successes += u32::from(outcome.is_ok());
        if let Some(bytes) = need {
            let patience = lesson.patience.saturating_mul(if lesson.was_halved { 4 } else { 1 });
            lesson = MemoryLesson { patience, ..first(bytes.max(lesson.bytes)) };
        } else if lesson.successes >= lesson.patience {
            lesson = MemoryLesson { bytes: lesson.bytes / 2, successes: 0, was_halved: true, ..lesson };
        }

        self.memory.insert(job, lesson);
        let is_full = self.memory.len() > JOBS_MAX;
        let oldest = self.memory.values().map(|lesson| lesson.until).min().filter(|_| is_full);
        self.memory.retain(|_, lesson| lesson.bytes > 0 && Some(lesson.until) != oldest);
    }
}

impl Coordinator {
    /// The amounts that a task asks for, and the memory that it has turned out to need. After two failures for lack of
    /// it, that is all.
    pub(crate) fn reservation(&self, env: &LocalContext, entry: &RecordEntry) -> Reservation {
        let own = memory_needs(entry.record()).map(|(_, bytes)| bytes).reduce(|_, _| u64::MAX).unwrap_or(0);
        Reservation { learned_bytes: own.max(self.jobs.memory_need(env, entry)), ..Reservation::of(entry.spec()) }
    }

    /// Forgets the run times of the previous job when the commands of another one begin.
    pub(super) fn note_job(&mut self, env: &LocalContext, store: &RecordStore, entry: &RecordEntry) {
        let has_job =
            |entry: &RecordEntry| entry.coordinated().size.is_some() || traits_of(env, entry).wants_second_try;
        if has_job(entry) && !self.leased.keys().any(|(_, task)| store.get(*task).is_some_and(has_job)) {
            let job = job_of(env, entry);
            self.takeovers.forget_ended_jobs(env.now());
            self.siblings.begin_run(job, entry);
            if self.jobs.timed.replace(job) != Some(job) {
                self.runs.forget(&entry.spec().task_type);
            }
        }
    }
}

impl DeviceChooser<'_> {
    /// Whether this coordinator's own leases leave a device no room for a task (rule 26b). Smaller ones do not count,
    /// because a stream of them would keep the task out for ever.
    pub(super) fn is_booked(&self, wanted: Reservation, record: &DeviceRecord) -> bool {
        // A lease waits for a GPU at its holder, which knows the makers (rule 26a).
        let wanted = Reservation { gpus: 0, ..wanted };
        if wanted.is_empty() {
            return false;
        }
        let has = &record.capacity;
        let leased = self.coordinator.leased_to(record.device).filter_map(|task| self.store.get(task));
        let tasks = leased.filter(|entry| !is_replica(entry.spec()));
        let others = tasks.take(has.max_concurrent_tasks.saturating_sub(1).max(1) as usize);
        let taken: Reservation =
            others.map(|entry| self.coordinator.reservation(self.env, entry).not_below(wanted)).sum();
        !wanted.fits_beside(taken + ReservationNote::of(has).unwrap_or_default().replicas, Reservation::limit_of(has))
    }
}
