//! Requests that wait for tasks to end. Each is answered once, when the end may be reported.

use crate::handle::answer::ReplySender;
use foldhash::HashMap;
use rc_node_model::reports::{DriverError, TaskReport};
use rc_scheduler::TaskId;
use tokio::sync::mpsc;

/// The result for one of several tasks.
type EndedTaskResult = (TaskId, Result<TaskReport, DriverError>);

/// With fewer tasks than this, abandoned waiters are not searched for.
const SWEEP_MIN: usize = 1024;

/// A waiting request.
#[derive(Debug)]
pub(crate) enum TaskWaiter {
    /// Waits for this task only.
    One(ReplySender<TaskReport>),
    /// Waits for several tasks; the queue has room for all answers.
    Many(mpsc::Sender<EndedTaskResult>),
}

impl TaskWaiter {
    pub(crate) fn answer(self, task: TaskId, result: Result<TaskReport, DriverError>) {
        match self {
            Self::One(answer) => drop(answer.send(result)),
            Self::Many(ended) => drop(ended.try_send((task, result))),
        }
    }

    fn is_gone(&self) -> bool {
        match self {
            Self::One(answer) => answer.is_closed(),
            Self::Many(ended) => ended.is_closed(),
        }
    }
}

/// All waiting requests.
#[derive(Debug)]
pub(crate) struct TaskWaiters {
    by_task: HashMap<TaskId, Vec<TaskWaiter>>,
    /// When `by_task` has this many tasks, the waiters whose callers have gone away are removed.
    sweep_at: usize,
}

impl Default for TaskWaiters {
    fn default() -> Self {
        Self { by_task: HashMap::default(), sweep_at: SWEEP_MIN }
    }
}

impl TaskWaiters {
    /// Adds a waiter. Removes abandoned waiters of the same task, and occasionally all others.
    pub(crate) fn add(&mut self, task: TaskId, waiter: TaskWaiter) {
        if self.by_task.len() >= self.sweep_at {
            self.by_task.retain(|_, list| {
                list.retain(|waiter| !waiter.is_gone());
                !list.is_empty()
            });
            self.sweep_at = (self.by_task.len() * 2).max(SWEEP_MIN);
        }

        let list = self.by_task.entry(task).or_default();
        list.retain(|waiter| !waiter.is_gone());
        list.push(waiter);
    }

    /// Removes and returns the waiters of this task.
    pub(crate) fn take(&mut self, task: TaskId) -> Vec<TaskWaiter> {
        self.by_task.remove(&task).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::sync::oneshot;

    #[test]
    fn abandoned_waiters_are_removed() {
        let mut waiters = TaskWaiters::default();
        let task = TaskId([1; 16]);
        for _ in 0..10 {
            let (answer, _) = oneshot::channel();
            waiters.add(task, TaskWaiter::One(answer));
        }
        assert_eq!(waiters.by_task[&task].len(), 1, "only the last one, which has not been checked yet");
        for n in 0..3 * SWEEP_MIN as u64 {
            let (answer, _) = oneshot::channel();
            let mut id = [0; 16];
            id[..8].copy_from_slice(&n.to_be_bytes());
            waiters.add(TaskId(id), TaskWaiter::One(answer));
        }
        assert!(waiters.by_task.len() <= SWEEP_MIN);
    }
}
