//! Classes of tasks: tasks of one class look the same to every filter.

use super::InputSize;
use crate::id::DeviceId;
use crate::reservation::Reservation;
use crate::service::ReplicaId;
use crate::task::{Priority, TaskSpec};
use core::num::NonZeroU64;

/// The account that a task is charged to: submitters share the capacity (rule 22a).
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub(crate) struct SubmitterShare(u64);

impl SubmitterShare {
    /// The account of the submitter named in the task, else of the device that accepted it.
    pub(crate) fn of(spec: &TaskSpec, acceptor: Option<DeviceId>) -> Self {
        let mut hasher = blake3::Hasher::new();
        match &spec.submitter {
            Some(name) => hasher.update(b"n").update(name.as_bytes()),
            None => hasher.update(b"d").update(&acceptor.unwrap_or_default().0),
        };
        Self(short(&hasher))
    }
}

/// Identifies a batch. Its submitter waits for the last task and for none before (rule 22b).
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct BatchKey(NonZeroU64);

impl BatchKey {
    fn of(spec: &TaskSpec) -> Option<Self> {
        let mut hasher = blake3::Hasher::new();
        hasher.update(&spec.batch?.batch.0);
        NonZeroU64::new(short(&hasher)).map(Self)
    }
}

/// Identifies a line: its tasks differ only in what no filter examines.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct TaskClass {
    pub(super) priority: Priority,
    pub(super) share: SubmitterShare,
    pub(super) batch_key: Option<BatchKey>,
    hash: u64,
    /// Last, so that the lines of a job that differ only in it are next to each other.
    pub(super) size: InputSize,
}

impl TaskClass {
    /// The class of a specification. A task that devices have failed or refused has a class of its own, and so have the
    /// tasks of a batch.
    pub(crate) fn of(spec: &TaskSpec, share: SubmitterShare, past: &[DeviceId]) -> Self {
        let mut hasher = blake3::Hasher::new();
        hasher.update(spec.task_type.as_bytes());
        let written = ciborium::into_writer(&(&spec.requirements, &spec.required_permissions), HashWriter(&mut hasher));
        debug_assert!(written.is_ok(), "hashing cannot fail");
        if let cores @ 1.. = Reservation::of(spec).cores_milli {
            hasher.update(&cores.to_le_bytes());
        }
        if let Some(replica) = ReplicaId::of(spec) {
            hasher.update(replica.service.as_bytes()).update(&replica.revision.to_le_bytes());
        }
        past.iter().for_each(|device| _ = hasher.update(&device.0));
        Self {
            priority: spec.priority,
            share,
            batch_key: BatchKey::of(spec),
            hash: short(&hasher),
            size: InputSize::default(),
        }
    }

    /// The class for a command of a job with an input of this size. A `job` that is no batch is ordered like one.
    pub(crate) fn sized(self, size: InputSize, job: Option<u64>) -> Self {
        let batch_key = self.batch_key.or(job.and_then(NonZeroU64::new).map(BatchKey));
        Self { size: size.rounded(), batch_key, ..self }
    }

    /// The class in a line of its job, unless it has one. Only the head of a line may borrow a slot, and the job decides
    /// whether it does (rule 27f).
    pub(crate) fn in_job(self, job: Option<u64>) -> Self {
        match job {
            Some(job) if self.batch_key.is_none() => Self { hash: self.hash ^ job, ..self },
            _ => self,
        }
    }

    /// Whether they differ in the batch at most.
    pub(super) fn is_like(self, other: Self) -> bool {
        self.with_batch(None) == other.with_batch(None)
    }

    /// The same class with this batch, or none.
    pub(super) const fn with_batch(self, batch_key: Option<BatchKey>) -> Self {
        Self { batch_key, ..self }
    }
}

fn short(hasher: &blake3::Hasher) -> u64 {
    let mut short = [0; 8];
    short.copy_from_slice(&hasher.finalize().as_bytes()[..8]);
    u64::from_le_bytes(short)
}

struct HashWriter<'a>(&'a mut blake3::Hasher);

impl ciborium_io::Write for HashWriter<'_> {
    type Error = core::convert::Infallible;
    fn write_all(&mut self, data: &[u8]) -> Result<(), Self::Error> {
        self.0.update(data);
        Ok(())
    }
    fn flush(&mut self) -> Result<(), Self::Error> {
        Ok(())
    }
}
