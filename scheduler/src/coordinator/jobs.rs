//! Learns from the finished tasks of a job how long its other tasks take (rule 22c), and how much memory they need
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
/// A job's memory need is first halved after this many successes: the task that ran out of memory may have had a much
/// larger input than all others.
const PATIENCE_FIRST: u32 = 8;

/// The memory that each task of a job is taken to need.
#[derive(Clone, Copy, Debug)]
struct MemoryLesson {
    bytes: u64,
    /// A task that arrives later belongs to another run of the job.
    until: MonoTime,
    successes: u32,
    /// The number of successes after which the need is halved. Grows whenever halving was a mistake.
    patience: u32,
    was_halved: bool,
}

impl MemoryLesson {
    const fn new(bytes: u64, until: MonoTime) -> Self {
        Self { bytes, until, successes: 0, patience: PATIENCE_FIRST, was_halved: false }
    }

    fn applies_to(&self, entry: &RecordEntry) -> bool {
        entry.seen().round() < self.until && !is_replica(entry.spec())
    }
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
    traits_of(env, entry).job.unwrap_or_else(|| needs_of(env, Some(entry), spec, entry.record()).work(&spec.task_type))
}

/// Whether a task is one of the commands of a job.
fn has_job(env: &LocalContext, entry: &RecordEntry) -> bool {
    entry.coordinated().size.is_some() || traits_of(env, entry).wants_second_try
}

/// For each time that a task ran out of memory since it was submitted or retried: the holder, and its estimate of the
/// bytes that the task needs.
pub(super) fn memory_needs(record: &FactRecord) -> impl Iterator<Item = (DeviceId, u64)> {
    record.failures().filter_map(|(device, outcome)| Some((device, outcome.memory_need()?)))
}

/// Whether a device is known to have less memory in total.
pub(super) fn is_smaller(record: &DeviceRecord, bytes: u64) -> bool {
    record.capacity.memory_total_bytes.is_some_and(|total| total < bytes)
}

/// Whether a device has too little memory for a task with these [`memory_needs`]. The device that made an estimate must
/// have all of it, which it lacks if the task ran out of memory while it ran there alone. Any other device needs only 3/4
/// of the estimate, because a device of about the same size may have more memory free.
pub(super) fn is_too_small(record: &DeviceRecord, needs: &[(DeviceId, u64)]) -> bool {
    needs.iter().any(|(holder, bytes)| {
        let required = if *holder == record.device { *bytes } else { bytes / 4 * 3 };
        is_smaller(record, required)
    })
}

impl JobLessons {
    /// The job of a task and the lesson about it, if there is one.
    fn lesson(&self, env: &LocalContext, entry: &RecordEntry) -> Option<(u64, MemoryLesson)> {
        if !self.memory.values().any(|lesson| lesson.applies_to(entry)) {
            return None;
        }
        let job = job_of(env, entry);
        let lesson = self.memory.get(&job).filter(|lesson| lesson.applies_to(entry))?;
        Some((job, *lesson))
    }

    /// The memory that the tasks of this task's job need; 0 if none has run out of it.
    pub(super) fn memory_need(&self, env: &LocalContext, entry: &RecordEntry) -> u64 {
        self.lesson(env, entry).map_or(0, |(_, lesson)| lesson.bytes)
    }

    /// Learns from the end of an attempt.
    pub(super) fn learn(&mut self, env: &LocalContext, entry: &RecordEntry, outcome: &AttemptOutcome) {
        let need = outcome.memory_need();
        let until = env.now() + env.config().fault_pause;
        let (job, mut lesson) = match (self.lesson(env, entry), need) {
            (Some(known), _) => known,
            (None, Some(bytes)) => (job_of(env, entry), MemoryLesson::new(bytes, until)),
            (None, None) => return,
        };

        lesson.until = until;
        if outcome.is_ok() {
            lesson.successes += 1;
        }
        if let Some(bytes) = need {
            let patience = lesson.patience.saturating_mul(if lesson.was_halved { 4 } else { 1 });
            lesson = MemoryLesson { patience, ..MemoryLesson::new(bytes.max(lesson.bytes), until) };
        } else if lesson.successes >= lesson.patience {
            lesson = MemoryLesson { bytes: lesson.bytes / 2, successes: 0, was_halved: true, ..lesson };
        }

        self.memory.insert(job, lesson);
        // Drops the lessons whose need has shrunk to nothing and, if there are too many, those that expire first.
        let is_full = self.memory.len() > JOBS_MAX;
        let evicted_until = if is_full { self.memory.values().map(|lesson| lesson.until).min() } else { None };
        self.memory.retain(|_, lesson| lesson.bytes > 0 && Some(lesson.until) != evicted_until);
    }
}

impl Coordinator {
    /// The amounts that a task asks for, and the memory that it has turned out to need. A task that has run out of
    /// memory twice reserves all memory.
    pub(crate) fn reservation(&self, env: &LocalContext, entry: &RecordEntry) -> Reservation {
        let mut needs = memory_needs(entry.record()).map(|(_, bytes)| bytes);
        let own = match needs.next() {
            None => 0,
            Some(only) if needs.next().is_none() => only,
            Some(_) => u64::MAX,
        };
        Reservation { learned_bytes: own.max(self.jobs.memory_need(env, entry)), ..Reservation::of(entry.spec()) }
    }

    /// Forgets the run times of the previous job when the commands of another one begin.
    pub(super) fn note_job(&mut self, env: &LocalContext, store: &RecordStore, entry: &RecordEntry) {
        let mut leased = self.leased.keys().filter_map(|(_, task)| store.get(*task));
        if has_job(env, entry) && !leased.any(|other| has_job(env, other)) {
            let job = job_of(env, entry);
            self.takeovers.forget_ended_jobs(env.now());
            self.siblings.begin_run(job, entry);
            let previous_job = self.jobs.timed.replace(job);
            if previous_job != Some(job) {
                self.runs.forget(&entry.spec().task_type);
            }
        }
    }
}

impl DeviceChooser<'_> {
    /// Whether this coordinator's own leases leave a device no room for a task (rule 26b). Leases of smaller tasks do
    /// not count, because a stream of them would keep the task out for ever.
    pub(super) fn is_booked(&self, wanted: Reservation, record: &DeviceRecord) -> bool {
        // GPUs are left out: only the holder knows which maker's GPUs are free, so a lease waits for one there (rule 26a).
        let wanted = Reservation { gpus: 0, ..wanted };
        if wanted.is_empty() {
            return false;
        }

        let capacity = &record.capacity;
        let leased = self.coordinator.leased_to(record.device).filter_map(|task| self.store.get(task));
        let tasks = leased.filter(|entry| !is_replica(entry.spec()));
        // Parents that wait reserve no cores (rule 26d). Which leases wait is unknown, but the holder checks the room, too.
        let tasks = tasks.skip(crate::holder::waiting_parents(capacity) as usize);
        // The task takes one slot itself, so only as many leases count as fill the other slots, but at least one.
        let others = tasks.take(capacity.max_concurrent_tasks.saturating_sub(1).max(1) as usize);
        let taken: Reservation =
            others.map(|entry| self.coordinator.reservation(self.env, entry).not_below(wanted)).sum();
        let replicas = ReservationNote::of(capacity).unwrap_or_default().replicas;
        !wanted.fits_beside(taken + replicas, Reservation::limit_of(capacity))
    }
}
