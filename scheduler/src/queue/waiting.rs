//! How many tasks wait and for how long, by priority, for people who watch a cluster.

use super::{QueueLine, TaskQueue};
use crate::task::Priority;
use crate::time::{MonoTime, TimeSpan};
use alloc::collections::BTreeMap;

/// Waiting tasks of one priority.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct WaitingTasks {
    /// The number of tasks.
    pub tasks: usize,
    /// The time that all of them together have waited.
    pub total: TimeSpan,
    /// The time that the first of them has waited.
    pub longest: TimeSpan,
}

impl TaskQueue {
    /// The waiting tasks by priority, of the task types that count. Looks only at lines, because this is asked often
    /// and a queue can be long.
    pub(crate) fn waiting(&self, now: MonoTime, counts: impl Fn(&str) -> bool) -> BTreeMap<Priority, WaitingTasks> {
        let mut all: BTreeMap<Priority, WaitingTasks> = BTreeMap::new();
        for (class, line) in self.lines.iter().filter(|(_, line)| counts(&line.kind.task_type)) {
            let of = all.entry(class.priority).or_default();
            of.tasks += line.tasks.len();
            of.total.0 = of.total.0.saturating_add(line.waited(now).0);
            of.longest = of.longest.max(line.tasks.first().map_or(TimeSpan::ZERO, |(since, _)| now.since(*since)));
        }
        all
    }
}

impl QueueLine {
    /// The time that its tasks together have waited.
    fn waited(&self, now: MonoTime) -> TimeSpan {
        let passed = u128::from(now.0) * self.tasks.len() as u128;
        TimeSpan(u64::try_from(passed.saturating_sub(self.since_us)).unwrap_or(u64::MAX))
    }
}

#[cfg(test)]
mod tests {
    use super::super::{SubmitterShare, TaskClass};
    use super::*;
    use crate::id::TaskId;
    use crate::task::TaskSpec;

    #[test]
    fn waiting_tasks_are_counted_by_priority() {
        let mut queue = TaskQueue::default();
        let mut put = |n: u8, task_type: &str, priority, since| {
            let spec = TaskSpec { task_type: task_type.into(), priority, ..TaskSpec::idempotent() };
            let class = TaskClass::of(&spec, SubmitterShare::default(), &[]);
            queue.insert(TaskId([n; 16]), &spec, class, MonoTime(since), MonoTime(since));
            // A task that is inserted again counts once.
            queue.insert(TaskId([n; 16]), &spec, class, MonoTime(since), MonoTime(since));
        };
        put(1, "echo", Priority::High, 10);
        put(2, "echo", Priority::High, 30);
        put(3, "sleep", Priority::High, 20);
        put(4, "echo", Priority::Low, 90);
        let high = WaitingTasks { tasks: 3, total: TimeSpan(240), longest: TimeSpan(90) };
        let low = WaitingTasks { tasks: 1, total: TimeSpan(10), longest: TimeSpan(10) };
        let waiting = |queue: &TaskQueue| queue.waiting(MonoTime(100), |_| true);
        assert_eq!(waiting(&queue), [(Priority::High, high), (Priority::Low, low)].into());
        let sleeping = WaitingTasks { tasks: 1, total: TimeSpan(80), longest: TimeSpan(80) };
        let only_sleep = queue.waiting(MonoTime(100), |task_type| task_type == "sleep");
        assert_eq!(only_sleep, [(Priority::High, sleeping)].into());
        queue.remove(TaskId([1; 16]));
        queue.remove(TaskId([4; 16]));
        let high = WaitingTasks { tasks: 2, total: TimeSpan(150), longest: TimeSpan(80) };
        assert_eq!(waiting(&queue), [(Priority::High, high)].into());
    }
}
