//! Counts the slots of handlers that differ from their leases (rule 26d).
//!
//! A device has two slots, and two tasks run whose handlers each wait for a subtask. If they kept their slots, the
//! subtasks could never start. So a waiting parent has a lease but no slot. The opposite is a handler that has ignored
//! its stop: its attempt has ended, but its thread still computes, and so keeps a slot.

use super::LeasePhase;
use crate::core::Scheduler;
use crate::id::{Epoch, TaskId};
use crate::time::ClockTimes;

impl Scheduler {
    /// Notes that an attempt here begins or ceases to wait for subtasks; an input like any other.
    #[doc(hidden)]
    pub fn note_subtask_wait(&mut self, now: ClockTimes, task: TaskId, epoch: Epoch, is_waiting: bool) {
        self.advance(now);

        let holder = &mut self.holder;
        let has_started =
            holder.runs.get(task).is_some_and(|run| run.started_as == epoch && run.phase != LeasePhase::Waiting);
        if has_started && !holder.beside.contains(&task) {
            holder.reserved.note_subtask_wait(task, is_waiting);
            if is_waiting {
                holder.waiting_parents.insert(task);
            } else {
                holder.waiting_parents.remove(&task);
            }
            self.coordinator.device_changed(self.env.me());
        }

        self.finish();
    }

    /// Takes the number of handlers here that still work although their attempts have ended; an input like any other.
    #[doc(hidden)]
    pub fn note_abandoned_handlers(&mut self, now: ClockTimes, count: u32) {
        self.advance(now);
        self.holder.abandoned_handlers = count;
        self.finish();
    }
}
