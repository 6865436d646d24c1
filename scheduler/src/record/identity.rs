//! Computes and verifies task ids. An id is a hash of the request, so two different requests can never share one (rule
//! 2).

use super::SubmittedFact;
use crate::blob::BLOBS_PER_TASK_MAX;
use crate::bytes::Bytes;
use crate::id::{DeviceId, TaskId};
use crate::task::{SPEC_BYTES_MAX, TaskSpec};

/// Hashes the parts, each with its length before it.
fn hash(domain: &[u8], spec: &Bytes, payload: &Bytes, rest: &[&[u8]]) -> [u8; 32] {
    let mut hasher = blake3::Hasher::new();
    for part in [domain, spec, payload].into_iter().chain(rest.iter().copied()) {
        hasher.update(&(part.len() as u64).to_le_bytes());
        hasher.update(part);
    }
    *hasher.finalize().as_bytes()
}

/// The id of a task without an idempotency key.
#[must_use]
pub fn task_id(wall_ms: u64, spec: &Bytes, payload: &Bytes, by: DeviceId, nonce: u64) -> TaskId {
    TaskId::new(wall_ms & 0xffff_ffff_ffff, &hash(b"task", spec, payload, &[&by.0, &nonce.to_le_bytes()]))
}

/// The id of a task with an idempotency key: the same wherever and whenever it is submitted.
#[must_use]
pub fn keyed_task_id(key: &str, spec: &Bytes, payload: &Bytes) -> TaskId {
    TaskId::new(0, &hash(b"keyed", spec, payload, &[key.as_bytes()]))
}

/// The id that this request has if it has no idempotency key. The timestamp is taken from `task`.
fn unkeyed_task_id(task: TaskId, submitted: &SubmittedFact) -> TaskId {
    task_id(task.wall_ms(), &submitted.spec, &submitted.payload, submitted.by, submitted.nonce)
}

/// Whether a `Submitted` that was verified before it was stored still matches its id. Most tasks have no idempotency
/// key, and hashing is enough for them. Only if that fails is the specification parsed to find the key, which costs
/// more than all the rest of reading a record.
#[must_use]
pub(crate) fn is_still(task: TaskId, submitted: &SubmittedFact) -> bool {
    unkeyed_task_id(task, submitted) == task || verify(task, submitted).is_some()
}

/// Verifies that a `Submitted` matches its task id and is within the size limits; returns the parsed specification.
#[must_use]
pub fn verify(task: TaskId, submitted: &SubmittedFact) -> Option<TaskSpec> {
    if submitted.spec.len() > SPEC_BYTES_MAX {
        return None;
    }
    let spec = crate::wire::decode_spec(&submitted.spec).ok()?;

    let id = match &spec.idempotency_key {
        Some(key) => keyed_task_id(key, &submitted.spec, &submitted.payload),
        None => unkeyed_task_id(task, submitted),
    };
    let has_valid_batch = spec.batch.is_none_or(|position| position.is_sound());
    (id == task && spec.blobs.len() <= BLOBS_PER_TASK_MAX && has_valid_batch).then_some(spec)
}
