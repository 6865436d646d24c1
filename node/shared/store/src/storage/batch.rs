//! Batches: puts, deletes and removals that are written together. Size limits are checked when a change is added.
//!
//! Knows nothing about files. Every batch that can be built can be written; only the disk can refuse it.

use super::frame::{FrameContent, FrameKind};

/// A task id; opaque to the store.
pub type TaskKey = [u8; 16];

/// Longest sub key, and longest name of a cell, in bytes.
pub const KEY_BYTES_MAX: usize = 64;
/// Longest value, in bytes.
pub const VALUE_BYTES_MAX: usize = 4 << 20;
/// Most bytes a batch may take on disk: a little more than one value of maximum size, so that commits stay short.
pub const BATCH_BYTES_MAX: usize = 8 << 20;

/// Initial capacity of a batch: enough for the few facts in most batches, which avoids growing in small steps.
const ROOM_BYTES: usize = 512;

/// A change exceeds a limit of the log. The batch is unchanged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LimitError {
    /// A sub key or cell name above [`KEY_BYTES_MAX`].
    #[error("the key has {0} bytes; the limit is {KEY_BYTES_MAX}")]
    Key(usize),
    /// A value above [`VALUE_BYTES_MAX`].
    #[error("the value has {0} bytes; the limit is {VALUE_BYTES_MAX}")]
    Value(usize),
    /// The batch would grow above [`BATCH_BYTES_MAX`].
    #[error("the batch would have {0} bytes; the limit is {BATCH_BYTES_MAX}")]
    Batch(usize),
}

/// One change. Its key and value are stored one after the other in the batch's data and end at `end`.
#[derive(Clone, Debug, PartialEq, Eq)]
struct WriteOp {
    kind: FrameKind,
    task: TaskKey,
    key_bytes: usize,
    end: usize,
}

/// An ordered list of changes that become durable together or not at all.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WriteBatch {
    ops: Vec<WriteOp>,
    data: Vec<u8>,
    bytes: usize,
}

impl WriteBatch {
    /// An empty batch.
    pub fn new() -> Self {
        Self::default()
    }

    /// Writes one entry of a task, replacing an older one under the same key.
    pub fn put(&mut self, task: TaskKey, key: &[u8], value: &[u8]) -> Result<(), LimitError> {
        self.push(FrameKind::Put, task, key, value)
    }

    /// Removes one entry of a task.
    pub fn delete(&mut self, task: TaskKey, key: &[u8]) -> Result<(), LimitError> {
        self.push(FrameKind::Delete, task, key, &[])
    }

    /// Removes a task with all its entries.
    pub fn remove_task(&mut self, task: TaskKey) -> Result<(), LimitError> {
        self.push(FrameKind::Remove, task, &[], &[])
    }

    /// Writes a named cell. Cells stay in memory, so they should be few and small.
    pub fn put_cell(&mut self, name: &str, value: &[u8]) -> Result<(), LimitError> {
        self.push(FrameKind::CellPut, TaskKey::default(), name.as_bytes(), value)
    }

    /// Removes a named cell.
    pub fn delete_cell(&mut self, name: &str) -> Result<(), LimitError> {
        self.push(FrameKind::CellDelete, TaskKey::default(), name.as_bytes(), &[])
    }

    /// Appends the changes of `other`; returns it if both together are too large.
    pub fn merge(&mut self, other: WriteBatch) -> Result<(), WriteBatch> {
        if self.bytes + other.bytes > BATCH_BYTES_MAX {
            return Err(other);
        }
        self.bytes += other.bytes;
        let start = self.data.len();
        self.data.extend_from_slice(&other.data);
        self.ops.extend(other.ops.into_iter().map(|op| WriteOp { end: start + op.end, ..op }));
        Ok(())
    }

    /// Takes out all entries of some tasks; returns false if there are none. Removals stay.
    pub fn leave_out(&mut self, tasks: impl Fn(&TaskKey) -> bool) -> bool {
        let is_out = |op: &WriteOp| op.kind == FrameKind::Put && tasks(&op.task);
        if !self.ops.iter().any(is_out) {
            return false;
        }
        let all = std::mem::take(self);
        for (_, content) in all.ops.iter().zip(all.contents()).filter(|(op, _)| !is_out(op)) {
            let fits = self.push(content.kind, content.task, content.key, content.value);
            debug_assert!(fits.is_ok(), "it becomes smaller");
        }
        true
    }

    /// True if there is nothing to write.
    pub fn is_empty(&self) -> bool {
        self.ops.is_empty()
    }

    /// Bytes that this batch takes on disk.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// True if the batch only removes data. Such a batch may use the reserve of a full disk.
    pub(super) fn only_removes(&self) -> bool {
        !self.ops.iter().any(|op| matches!(op.kind, FrameKind::Put | FrameKind::CellPut))
    }

    pub(super) fn contents(&self) -> impl Iterator<Item = FrameContent<'_>> {
        let mut start = 0;
        self.ops.iter().map(move |op| {
            let (key, value) = self.data[start..op.end].split_at(op.key_bytes);
            start = op.end;
            FrameContent { kind: op.kind, task: op.task, key, value }
        })
    }

    fn push(&mut self, kind: FrameKind, task: TaskKey, key: &[u8], value: &[u8]) -> Result<(), LimitError> {
        if key.len() > KEY_BYTES_MAX {
            return Err(LimitError::Key(key.len()));
        }
        if value.len() > VALUE_BYTES_MAX {
            return Err(LimitError::Value(value.len()));
        }

        let bytes = self.bytes + FrameContent { kind, task, key, value }.frame_len();
        if bytes > BATCH_BYTES_MAX {
            return Err(LimitError::Batch(bytes));
        }

        self.bytes = bytes;
        if self.ops.is_empty() {
            self.data.reserve(ROOM_BYTES);
        }

        self.data.extend_from_slice(key);
        self.data.extend_from_slice(value);
        self.ops.push(WriteOp { kind, task, key_bytes: key.len(), end: self.data.len() });
        Ok(())
    }
}
