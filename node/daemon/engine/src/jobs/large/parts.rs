//! The stored form of a [large batch](crate::jobs::large): its manifest, and its parts as compressed CBOR. Other devices read
//! both, so later versions must.

use rc_node_model::api::NO_TIMEOUT;
use rc_node_model::catalog::LARGE_BATCH_KEPT_AS;
use rc_node_model::reports::TaskReport;
use rc_scheduler::{BatchId, Bytes, NewTask, TaskId, TaskSpec};
use serde::{Deserialize, Serialize};

/// A part ends after this many bytes, or at the size of an ordinary batch.
pub(in crate::jobs) const PART_BYTES: usize = 8 << 20;
/// Longest part that is read, bytes; its last task may exceed the size above.
const PART_BYTES_MAX: usize = 4 * PART_BYTES;
/// The fastest level of deflate. The tasks of a batch are so alike that it leaves a few bytes of each.
const COMPRESSION: u8 = 1;

/// The payload of the first task of a large batch.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::jobs) struct LargeBatchManifest {
    pub(in crate::jobs) batch: BatchId,
    pub(in crate::jobs) parts: Vec<PartSize>,
    /// The hash of the ids of all tasks.
    pub(in crate::jobs) digest: String,
}

/// The number of the user's tasks in a part, and of the barriers behind them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::jobs) struct PartSize(pub(in crate::jobs) u32, pub(in crate::jobs) u32);

impl LargeBatchManifest {
    pub(in crate::jobs) fn of(report: &TaskReport) -> Option<Self> {
        report.spec.as_ref().filter(|spec| spec.task_type == LARGE_BATCH_KEPT_AS)?;
        serde_json::from_slice(&report.payload).ok()
    }

    /// A task with the manifest. While it is open, the devices that store it attend to the batch.
    pub(in crate::jobs) fn task(&self) -> NewTask {
        NewTask::new(never_run(LARGE_BATCH_KEPT_AS), serde_json::to_vec(self).unwrap_or_default().into())
    }
}

pub(crate) fn never_run(task_type: &str) -> TaskSpec {
    TaskSpec { task_type: task_type.to_owned(), timeout: NO_TIMEOUT, ..TaskSpec::idempotent() }
}

/// The approximate length of a task in a part, bytes.
pub(in crate::jobs) fn stored_bytes(task: &NewTask) -> usize {
    let NewTask { spec, payload, after_new } = task;
    128 + spec.extra.len() + payload.len() + size_of::<TaskId>() * (spec.after.len() + after_new.len())
}

pub(in crate::jobs) fn pack(tasks: &[NewTask]) -> Vec<u8> {
    let tasks = Vec::from_iter(tasks.iter().map(|task| (&task.spec, &task.payload)));
    let mut cbor = Vec::new();
    let written = ciborium::into_writer(&tasks, &mut cbor);
    debug_assert!(written.is_ok(), "writing plain data to memory cannot fail");
    miniz_oxide::deflate::compress_to_vec(&cbor, COMPRESSION)
}

/// The tasks of a part; `None` if these bytes are not one.
pub fn unpack(packed: &[u8]) -> Option<Vec<NewTask>> {
    let cbor = miniz_oxide::inflate::decompress_to_vec_with_limit(packed, PART_BYTES_MAX).ok()?;
    let tasks: Vec<(TaskSpec, Bytes)> = ciborium::from_reader(cbor.as_slice()).ok()?;
    Some(tasks.into_iter().map(|(spec, payload)| NewTask::new(spec, payload)).collect())
}
