//! The agenda collects what follows from an input: effects for the driver, deadlines, and tasks to evaluate again.
//! Every part may add to it; only the state machine works through it.

use crate::core::DropCounters;
use crate::effect::{CommandReply, Effect, PollOutput, SchedulerEvent};
use crate::id::{DeviceId, TaskId};
use crate::input::CommandId;
use crate::message::PeerMessage;
use crate::time::MonoTime;
use crate::timers::{TimerKind, TimerTable};
use alloc::collections::{BTreeSet, BinaryHeap, VecDeque};
#[cfg(test)]
use alloc::vec::Vec;
use core::cmp::Reverse;

/// Between two inputs, the queue of tasks keeps memory for this many.
const TASKS_KEPT: usize = 1024;

/// The effects, deadlines and tasks that inputs leave behind.
#[derive(Clone, Debug, Default)]
pub(crate) struct PendingWork {
    effects: VecDeque<Effect>,
    timers: TimerTable,
    /// Peers that were sent a message that calls for heartbeats. In a large cluster, only neighbours and devices that
    /// work together exchange them (rule 19a).
    talked_to: BTreeSet<DeviceId>,
    /// Tasks to evaluate again before this input is finished, as often as they were marked.
    tasks: BinaryHeap<Reverse<TaskId>>,
    counters: DropCounters,
    /// When the driver was asked to call again.
    planned: Option<MonoTime>,
}

impl PendingWork {
    /// Adds an effect.
    pub(crate) fn emit(&mut self, effect: Effect) {
        self.effects.push_back(effect);
    }

    /// Sends a message to a peer.
    pub(crate) fn send(&mut self, to: DeviceId, message: PeerMessage) {
        if message.needs_beats() {
            self.talked_to.insert(to);
        }
        self.emit(Effect::Send { to, message });
    }

    /// Tells the driver of an event.
    pub(crate) fn notify(&mut self, event: SchedulerEvent) {
        self.emit(Effect::Notify(event));
    }

    /// Answers a command.
    pub(crate) fn reply(&mut self, id: CommandId, reply: CommandReply) {
        self.emit(Effect::Reply { id, reply });
    }

    /// Sets the deadline of a timer, replacing any that it had.
    pub(crate) fn set(&mut self, timer: TimerKind, at: MonoTime) {
        self.timers.set(timer, at);
    }

    /// Sets the deadline of a timer, unless the timer is due sooner already.
    pub(crate) fn set_earlier(&mut self, timer: TimerKind, at: MonoTime) {
        self.timers.set_earlier(timer, at);
    }

    /// Clears a deadline.
    pub(crate) fn clear(&mut self, timer: TimerKind) {
        self.timers.clear(timer);
    }

    /// The deadline, if one is set.
    pub(crate) fn deadline(&self, timer: TimerKind) -> Option<MonoTime> {
        self.timers.at(timer)
    }

    /// Marks a task to be evaluated again.
    pub(crate) fn recheck(&mut self, task: TaskId) {
        // The facts of a task come in a row, and each marks it. So a look at the end of the heap's array, where `push`
        // adds an entry, avoids most duplicates. `next_task` skips the rest.
        if self.tasks.as_slice().last() != Some(&Reverse(task)) {
            self.tasks.push(Reverse(task));
        }
    }

    /// Marks several tasks.
    pub(crate) fn recheck_all(&mut self, tasks: impl IntoIterator<Item = TaskId>) {
        self.tasks.extend(tasks.into_iter().map(Reverse));
    }

    /// Whether a task will be evaluated again.
    pub(crate) fn is_due(&self, task: TaskId) -> bool {
        self.tasks.as_slice().contains(&Reverse(task))
    }

    /// Counts an invalid input.
    pub(crate) const fn count_dropped(&mut self) {
        self.counters.dropped += 1;
    }

    /// Counts facts that were refused.
    pub(crate) const fn count_refused(&mut self, facts: u64) {
        self.counters.refused_facts += facts;
    }

    /// Counts a fact key with two values.
    pub(crate) const fn count_conflict(&mut self) {
        self.counters.conflicts += 1;
    }

    /// Counts a record that could not be read.
    pub(crate) const fn count_lost_record(&mut self) {
        self.counters.lost_records += 1;
    }

    /// The counters of dropped input.
    pub(crate) const fn counters(&self) -> DropCounters {
        self.counters
    }

    /// Takes the peers that were sent a message that calls for heartbeats.
    pub(super) fn take_talked_to(&mut self) -> BTreeSet<DeviceId> {
        core::mem::take(&mut self.talked_to)
    }

    /// The next task to evaluate, in the order of the ids.
    pub(super) fn next_task(&mut self) -> Option<TaskId> {
        let Some(next) = self.tasks.pop() else {
            self.tasks.shrink_to(TASKS_KEPT);
            return None;
        };
        while self.tasks.peek() == Some(&next) {
            self.tasks.pop();
        }
        Some(next.0)
    }

    /// Removes and returns the earliest deadline that is due.
    pub(super) fn next_due(&mut self, now: MonoTime) -> Option<TimerKind> {
        self.timers.pop_due(now)
    }

    /// The next effect, or when to call again.
    pub(super) fn poll(&mut self) -> PollOutput {
        if let Some(effect) = self.effects.pop_front() {
            return PollOutput::Effect(effect);
        }
        self.planned = self.timers.next();
        PollOutput::Idle { wake: self.planned }
    }

    /// All effects so far, for tests of single parts.
    #[cfg(test)]
    pub(crate) fn take_effects(&mut self) -> Vec<Effect> {
        self.effects.drain(..).collect()
    }

    /// When the driver was asked to call again.
    pub(super) const fn planned(&self) -> Option<MonoTime> {
        self.planned
    }
}
