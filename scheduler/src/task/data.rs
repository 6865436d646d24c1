//! The large data that a task reads. It decides which device is tried first, never whether one may run the task (rule
//! 22d).

use super::TaskSpec;
use crate::blob::BLOBS_PER_TASK_MAX;
use crate::bytes::Bytes;
use crate::record::{Fact, FactRecord};
use alloc::collections::BTreeMap;
use alloc::vec::Vec;

/// A task with less data than this, in bytes, is placed as if it had none.
pub const LARGE_DATA_BYTES: u64 = 128 << 10;

/// The lengths of blobs in bytes, by [`BlobHash::short`](crate::BlobHash::short). A directory is its root, with the
/// length of all its files.
pub type BlobSizes = BTreeMap<u32, u64>;

/// Finds blobs in the parts of facts that the core does not interpret.
#[derive(Clone, Copy, Debug)]
pub struct DataReader {
    /// The blobs that a task reads, from its specification, its payload and the bodies of the results that it uses.
    pub inputs: fn(&TaskSpec, &[u8], &[Bytes]) -> BlobSizes,
    /// The blobs that the body of an outcome names.
    pub results: fn(&[u8]) -> BlobSizes,
    /// The key of the warm process that could serve a task, from its specification and its payload. Records and outcomes
    /// name such a process as they name a blob.
    pub warm: fn(&TaskSpec, &[u8]) -> Option<u32>,
    /// The place of a task in a job whose client submits it bit by bit, as `map` does.
    pub job: fn(&TaskSpec) -> Option<JobPlace>,
    /// The bytes that a command of a job works on, from its specification and its payload.
    pub work: fn(&TaskSpec, &[u8]) -> u64,
}

/// The place of a task in a job that is no batch.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct JobPlace {
    /// The same for all tasks of the job.
    pub job: u64,
    /// The number of tasks after this one, as far as the client knows.
    pub following: u64,
    /// The bytes by which their inputs are smaller than that of this task, on average.
    pub smaller_by: u64,
    /// The number of calls in the task, if its client can tell the output of a second run from the first; otherwise 0.
    pub calls: u64,
    /// The job has no end that somebody waits for, as with `watch`.
    pub is_endless: bool,
    /// The client leaves second tries to the coordinator, even if the task is no bulk command (rule 24j).
    pub may_repeat: bool,
}

impl Default for DataReader {
    /// Knows only the blobs that a specification names.
    fn default() -> Self {
        Self {
            inputs: |spec, _, _| spec.all_blobs().map(|blob| (blob.hash.short(), blob.bytes)).collect(),
            results: |_| BlobSizes::new(),
            warm: |_, _| None,
            job: |_| None,
            work: |spec, _| spec.all_blobs().map(|blob| blob.bytes).fold(0, u64::saturating_add),
        }
    }
}

/// The large data of one task.
#[derive(Clone, Debug)]
pub(crate) struct TaskData {
    /// The blobs that it reads.
    pub(crate) blobs: BlobSizes,
    /// The blobs that are results of other tasks. The device that accepted the task has all others.
    pub(crate) results: Vec<u32>,
    /// The key of the process that could serve it.
    pub(crate) warm: Option<u32>,
}

impl DataReader {
    /// The data of a task, if it is large or has a warm process. Results that are not in the record yet are left out.
    pub(crate) fn read(&self, spec: &TaskSpec, payload: &[u8], record: &FactRecord) -> Option<TaskData> {
        let result = |place: &u32| {
            let dep = spec.after.get(*place as usize)?;
            record.facts().find_map(|fact| match fact {
                Fact::DepDone(done) if done.dep == *dep => Some(done.values.clone()),
                _ => None,
            })
        };
        let bodies: Vec<_> = spec.uses.iter().map(|place| result(place).unwrap_or_default()).collect();
        let warm = (self.warm)(spec, payload);
        let blobs = large((self.inputs)(spec, payload, &bodies)).or_else(|| warm.map(|_| BlobSizes::new()))?;
        let results = bodies.iter().flat_map(|body| (self.results)(body).into_keys());
        Some(TaskData { results: results.filter(|blob| blobs.contains_key(blob)).collect(), blobs, warm })
    }

    /// The blobs of an outcome's body, if they are large.
    pub(crate) fn read_results(&self, body: &[u8]) -> Option<BlobSizes> {
        large((self.results)(body))
    }
}

/// The largest of these blobs, as many as a task may name; `None` if they are small together.
fn large(blobs: BlobSizes) -> Option<BlobSizes> {
    if blobs.values().copied().fold(0, u64::saturating_add) < LARGE_DATA_BYTES {
        return None;
    }
    let mut blobs = Vec::from_iter(blobs);
    blobs.sort_unstable_by_key(|(blob, bytes)| (core::cmp::Reverse(*bytes), *blob));
    Some(blobs.into_iter().take(BLOBS_PER_TASK_MAX).collect())
}
