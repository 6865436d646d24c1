//! Enforces the start deadlines of tasks, which pass while a task waits for an offline device. The device that accepted
//! the task cancels it at the deadline. If the acceptor is offline, too, the device that would run the task refuses to
//! start it.

use rc_node_base::clock;
use rc_node_model::conventions::{may_have_start_before, start_before};
use rc_scheduler::{Fact, SchedulerView, TaskId, TaskSpec, wire};
use std::collections::BTreeMap;

/// The tasks that this device accepted, with their start deadlines in milliseconds since 1970.
#[derive(Debug, Default)]
pub(crate) struct StartDeadlines(BTreeMap<TaskId, u64>);

/// Whether a time has passed. The answer is `false` while this device's clock is not set.
const fn is_past(time_ms: u64, now_ms: u64) -> bool {
    clock::are_comparable(time_ms, now_ms) && now_ms > time_ms
}

/// Whether a task must not start any more.
pub(crate) fn is_over(spec: &TaskSpec, now_ms: u64) -> bool {
    start_before(spec).is_some_and(|time| is_past(time, now_ms))
}

impl StartDeadlines {
    /// Collects the deadlines of the tasks that are stored when the node starts.
    pub(crate) fn of(view: SchedulerView<'_>) -> Self {
        let mut deadlines = BTreeMap::new();
        for task in view.tasks() {
            if let Some(deadline) = view.spec(task).and_then(start_before)
                && let Some(submitted) = view.record(task).and_then(|record| record.resolve().submitted)
                && submitted.by == view.me()
            {
                deadlines.insert(task, deadline);
            }
        }
        Self(deadlines)
    }

    /// Notes the deadline in a fact that is about to be stored, if this device has accepted the task.
    pub(crate) fn note(&mut self, task: TaskId, fact: &Fact, view: SchedulerView<'_>) {
        if let Fact::Submitted(submitted) = fact
            && submitted.by == view.me()
            && may_have_start_before(&submitted.spec)
            && let Ok(spec) = wire::decode_spec(&submitted.spec)
            && let Some(time) = start_before(&spec)
        {
            self.0.insert(task, time);
        }
    }

    /// Removes and returns the tasks whose deadline has passed.
    pub(crate) fn take(&mut self, now_ms: u64) -> Vec<TaskId> {
        self.0.extract_if(.., |_, deadline| is_past(*deadline, now_ms)).map(|(task, _)| task).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: u64 = 1_800_000_000_000;

    #[test]
    fn a_time_is_past_only_by_a_clock_that_is_set() {
        let spec = |extra: &str| TaskSpec { extra: extra.as_bytes().to_vec().into(), ..TaskSpec::idempotent() };
        let late = spec(&format!(r#"{{"name":"x","start_before":{NOW}}}"#));
        assert_eq!([NOW - 1, NOW, NOW + 1, 5].map(|now| is_over(&late, now)), [false, false, true, false]);
        assert!(!is_over(&spec(r#"{"name":"\"start_before\""}"#), NOW) && !is_over(&spec(""), NOW));
    }

    #[test]
    fn tasks_are_taken_out_once() {
        let soon = TaskId([1; 16]);
        let later = TaskId([2; 16]);
        let mut overdue = StartDeadlines([(soon, NOW), (later, NOW + 5)].into());
        assert_eq!(overdue.take(NOW), []);
        assert_eq!(overdue.take(NOW + 1), [soon]);
        assert_eq!(overdue.take(NOW + 9), [later]);
        assert!(overdue.0.is_empty());
    }
}
