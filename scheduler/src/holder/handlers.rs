//! Counts the slots of handlers that differ from their leases (rule 26d).
//!
//! A device has two slots, and two tasks run whose handlers each wait for a subtask. If they kept their slots, the
//! subtasks could never start. So a waiting parent has a lease but no slot. The opposite is a handler that has ignored
//! its stop: its attempt has ended, but its thread still computes, and so keeps a slot.

use super::{LeaseHolder, LeasePhase};
use crate::core::Scheduler;
use crate::device::Capacity;
use crate::id::{Epoch, TaskId};
use crate::time::ClockTimes;
use alloc::string::ToString;

/// The note with the number of a device's attempts that wait for subtasks. Without it, their coordinator would take the
/// device for busy, and hold the last subtasks of a job back for ever.
const WAITING_PARENTS_NOTE: &str = "waiting-parents";

/// The number of a device's leases that need no slot, because they wait for subtasks.
pub(crate) fn waiting_parents(capacity: &Capacity) -> u32 {
    capacity.notes.get(WAITING_PARENTS_NOTE).and_then(|count| count.parse().ok()).unwrap_or(0)
}

impl LeaseHolder {
    /// Writes the number of waiting parents into a capacity.
    pub(crate) fn note_waiting_parents(&mut self, capacity: &mut Capacity) {
        self.published_parents = self.waiting_parents.len();
        if self.waiting_parents.is_empty() {
            capacity.notes.remove(WAITING_PARENTS_NOTE);
        } else {
            capacity.notes.insert(WAITING_PARENTS_NOTE.into(), self.published_parents.to_string());
        }
    }
}

impl Scheduler {
    /// Brings the number of waiting parents in this device's record up to date.
    pub(crate) fn publish_waiting_parents(&mut self) {
        if self.holder.published_parents != self.holder.waiting_parents.len() {
            self.handle_capacity(self.devices.own().capacity.clone());
        }
    }

    /// Notes that an attempt here begins or ceases to wait for subtasks; an input like any other.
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
        }

        self.finish();
    }

    /// Takes the number of handlers here that still work although their attempts have ended; an input like any other.
    pub fn note_abandoned_handlers(&mut self, now: ClockTimes, count: u32) {
        self.advance(now);
        self.holder.abandoned_handlers = count;
        self.finish();
    }
}
