//! Signals that a `map` is being detached or has lost its terminal, so that its commands are left to the cluster.

use rc_node_model::command::inline_files::InlineRoom;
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
    is_hung_up: Cell<bool>,
    hangup: Notify,
    /// The number of calls of `admits_running`.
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

    /// Returns once the job is being detached.
    pub(crate) async fn begun(&self) {
        if !self.has_begun() {
            self.begun.notified().await;
        }
    }

    /// Makes all commands end at once. Those that have a task count as detached, whatever its state.
    pub fn hang_up(&self) {
        self.is_hung_up.set(true);
        self.hangup.notify_waiters();
    }

    pub(crate) async fn hung_up(&self) {
        if !self.is_hung_up.get() {
            self.hangup.notified().await;
        }
    }

    /// Counts one more task that is to keep running, and returns whether it may. The number is limited, because the job's
    /// report has to list each such task.
    pub fn admits_running(&self) -> bool {
        let earlier = self.left_running.get();
        self.left_running.set(earlier + 1);
        earlier < LISTED_COMMANDS_MAX
    }

    /// Counts the `bytes` of a command's small files. Returns `room` for its task, or none once the job is over its limit.
    pub(crate) fn admit_inline(&self, room: InlineRoom, bytes: u64) -> InlineRoom {
        self.inline_bytes.update(|total| total + bytes.min(room.bytes));
        if self.inline_bytes.get() <= INLINE_BYTES_MAX { room } else { InlineRoom::default() }
    }
}
