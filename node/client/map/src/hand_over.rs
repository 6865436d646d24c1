//! Signals that a `map` is being detached, so that its commands are left to the cluster.

use rc_node_model::inline_files::InlineRoom;
use rc_node_model::map_job::LISTED_COMMANDS_MAX;
use std::cell::Cell;
use tokio::sync::Notify;

/// Limit on inlined bytes per job. Every device that stores the tasks has these bytes in memory.
const INLINE_BYTES_MAX: u64 = 32 << 20;

/// Tells the commands that they are to be left to the cluster.
#[derive(Debug, Default)]
pub struct HandOver {
    has_begun: Cell<bool>,
    begun: Notify,
    left_running: Cell<usize>,
    inline_bytes: Cell<u64>,
}

impl HandOver {
    pub fn begin(&self) {
        self.has_begun.set(true);
        self.begun.notify_waiters();
    }

    pub fn has_begun(&self) -> bool {
        self.has_begun.get()
    }

    pub(crate) async fn begun(&self) {
        if !self.has_begun() {
            self.begun.notified().await;
        }
    }

    /// Whether one more task may keep running. The number is limited, because the job's report has to list each such task.
    pub(crate) fn admits_running(&self) -> bool {
        self.left_running.replace(self.left_running.get() + 1) < LISTED_COMMANDS_MAX
    }

    /// The room inside the task of a command whose small files have this length.
    pub(crate) fn admit_inline(&self, room: InlineRoom, bytes: u64) -> InlineRoom {
        self.inline_bytes.update(|total| total + bytes.min(room.bytes));
        if self.inline_bytes.get() <= INLINE_BYTES_MAX { room } else { InlineRoom::default() }
    }
}
