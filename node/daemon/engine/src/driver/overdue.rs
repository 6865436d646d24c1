//! Tasks that must not start after some time, because they waited for a device that was away. The device that accepted
//! one cancels it then. If that one is away, too, the device that would run the task does not start it.

use rc_node_base::clock;
use rc_node_model::conventions::{may_have_start_before, start_before};
use rc_scheduler::{Fact, SchedulerView, TaskId, TaskSpec, wire};
use std::collections::BTreeMap;

/// The tasks that this device accepted, with the time in milliseconds since 1970.
#[derive(Debug, Default)]
pub(super) struct StartDeadlines(BTreeMap<TaskId, u64>);

/// Whether a time has passed, by this device's clock if it is set.
const fn is_past(time_ms: u64, now_ms: u64) -> bool {
    clock::are_comparable(time_ms, now_ms) && now_ms > time_ms
}

/// Whether a task must not start any more.
pub(super) fn is_over(spec: &TaskSpec, now_ms: u64) -> bool {
    start_before(spec).is_some_and(|time| is_past(time, now_ms))
}

impl StartDeadlines {
    /// Looks through the tasks that the last run of the node left.
    pub(super) fn of(view: SchedulerView<'_>) -> Self {
        let accepted = |task| {
            let submitted = view.record(task)?.resolve().submitted?;
            (submitted.by == view.me()).then_some(())
        };
        let timed = view.tasks().filter_map(|task| Some((task, start_before(view.spec(task)?)?)));
        Self(timed.filter(|(task, _)| accepted(*task).is_some()).collect())
    }

    /// A fact is about to be stored.
    pub(super) fn note(&mut self, task: TaskId, fact: &Fact, view: SchedulerView<'_>) {
        if let Fact::Submitted(submitted) = fact
            && submitted.by == view.me()
            && may_have_start_before(&submitted.spec)
            && let Ok(spec) = wire::decode_spec(&submitted.spec)
            && let Some(time) = start_before(&spec)
        {
            self.0.insert(task, time);
        }
    }

    /// Takes out the tasks whose time has passed.
    pub(super) fn take(&mut self, now_ms: u64) -> Vec<TaskId> {
        let past: Vec<_> = self.0.iter().filter(|(_, time)| is_past(**time, now_ms)).map(|(task, _)| *task).collect();
        past.iter().for_each(|task| _ = self.0.remove(task));
        past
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
