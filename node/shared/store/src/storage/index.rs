//! The index in memory: the position of each task's newest frame, and the value of each cell.
//!
//! Knows no files. The `prev` of each frame links a task's frames into a chain, newest first, and the index holds only
//! the head of that chain: 33 bytes per slot. Listing the positions of all entries would take three times as much.

use foldhash::HashMap;
use std::collections::BTreeMap;

use super::batch::TaskKey;
use super::frame::{FrameKind, FramePosition};

/// A chain of this many frames or more is checked each time its length doubles, and rewritten if half of it is dead.
const CHAIN_CHECKED_FROM: u16 = 32;

/// Smaller hash tables are not shrunk.
const SHRUNK_FROM: usize = 8192;

/// The chain of one task.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct TaskChain {
    pub(super) head: FramePosition,
    /// Bytes of all its frames (saturating).
    pub(super) bytes: u32,
    /// Number of frames (saturating).
    pub(super) frames: u16,
}

/// A cell's value and its position in the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct IndexedCell {
    pub(super) value: Vec<u8>,
    pub(super) at: FramePosition,
    bytes: u32,
}

#[derive(Debug, Default)]
pub(super) struct LogIndex {
    tasks: HashMap<TaskKey, TaskChain>,
    cells: BTreeMap<String, IndexedCell>,
    /// Repairs chains around damage: the frame at the key follows the frame at the value.
    bridges: HashMap<FramePosition, FramePosition>,
    live_bytes: u64,
    /// Chains that may be mostly dead.
    long: Vec<TaskKey>,
}

impl LogIndex {
    pub(super) fn chain(&self, task: &TaskKey) -> Option<TaskChain> {
        self.tasks.get(task).copied()
    }

    pub(super) fn tasks(&self) -> impl Iterator<Item = (&TaskKey, &TaskChain)> {
        self.tasks.iter()
    }

    pub(super) fn task_count(&self) -> usize {
        self.tasks.len()
    }

    pub(super) fn cells(&self) -> impl Iterator<Item = (&str, &IndexedCell)> {
        self.cells.iter().map(|(name, cell)| (name.as_str(), cell))
    }

    pub(super) fn cell(&self, name: &str) -> Option<&IndexedCell> {
        self.cells.get(name)
    }

    /// Bytes of all frames that are still needed.
    pub(super) fn live_bytes(&self) -> u64 {
        self.live_bytes
    }

    /// The frame before the one at `pos`, whose stored predecessor is `prev`.
    pub(super) fn before(&self, pos: FramePosition, prev: FramePosition) -> FramePosition {
        self.bridges.get(&pos).copied().unwrap_or(prev)
    }

    /// Takes the next chain that may be mostly dead.
    pub(super) fn take_long(&mut self) -> Option<TaskKey> {
        self.long.pop()
    }

    pub(super) fn has_long(&self) -> bool {
        !self.long.is_empty()
    }

    /// Updates the index for a task's frame at `pos`.
    pub(super) fn apply(
        &mut self,
        kind: FrameKind,
        task: TaskKey,
        pos: FramePosition,
        prev: FramePosition,
        bytes: usize,
    ) {
        let bytes = u32::try_from(bytes).unwrap_or(u32::MAX);
        if kind == FrameKind::Remove {
            self.forget(&task);
            return;
        }

        if prev == FramePosition::NONE {
            self.forget(&task);
            self.live_bytes += u64::from(bytes);
            self.tasks.insert(task, TaskChain { head: pos, bytes, frames: 1 });
            return;
        }

        let chain = self.tasks.entry(task).or_insert(TaskChain { head: FramePosition::NONE, bytes: 0, frames: 0 });
        if chain.head != prev {
            self.bridges.insert(pos, chain.head);
        }

        self.live_bytes -= u64::from(chain.bytes);
        *chain =
            TaskChain { head: pos, bytes: chain.bytes.saturating_add(bytes), frames: chain.frames.saturating_add(1) };
        self.live_bytes += u64::from(chain.bytes);
        if chain.frames >= CHAIN_CHECKED_FROM && chain.frames.is_power_of_two() {
            self.long.push(task);
        }
    }

    pub(super) fn put_cell(&mut self, name: String, value: Vec<u8>, at: FramePosition, bytes: usize) {
        self.delete_cell(&name);
        let bytes = u32::try_from(bytes).unwrap_or(u32::MAX);
        self.live_bytes += u64::from(bytes);
        self.cells.insert(name, IndexedCell { value, at, bytes });
    }

    pub(super) fn delete_cell(&mut self, name: &str) {
        if let Some(cell) = self.cells.remove(name) {
            self.live_bytes -= u64::from(cell.bytes);
        }
    }

    fn forget(&mut self, task: &TaskKey) {
        if let Some(chain) = self.tasks.remove(task) {
            self.live_bytes -= u64::from(chain.bytes);
            // Hash tables do not shrink by themselves, and a past backlog of a million tasks must not keep its memory.
            if self.tasks.capacity() > SHRUNK_FROM && self.tasks.capacity() / 8 > self.tasks.len() {
                self.tasks.shrink_to(self.tasks.len() * 2);
            }
        }
    }
}
