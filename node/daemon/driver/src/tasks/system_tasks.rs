//! Tells the tasks of users from system tasks, which the product creates to store something, such as templates. System
//! tasks are part of no count, event, metric, trace or alert.

use rc_node_model::catalog::is_system_task;
use rc_scheduler::{SchedulerEvent, SchedulerView, TaskId};
use std::collections::BTreeSet;

/// The system tasks with a record on this device. After a restart, ended ones are missing, because their specifications
/// are on disk only.
#[derive(Debug, Default)]
pub struct SystemTasks(BTreeSet<TaskId>);

/// The numbers of system tasks on this device.
pub(crate) struct SystemTaskCounts {
    pub(crate) open: usize,
    /// Stored on this device, whether open or ended.
    pub(crate) kept: usize,
    /// Ended, with the record on disk only.
    pub(crate) resting: usize,
}

impl SystemTasks {
    /// Looks through the tasks that the last run of the node left.
    pub(crate) fn of(view: SchedulerView<'_>) -> Self {
        Self(view.tasks().filter(|task| !is_user_task(view, *task)).collect())
    }

    /// Adds a task if it is a system task. Returns true only for a system task that was not in the set.
    pub(crate) fn note(&mut self, view: SchedulerView<'_>, task: TaskId) -> bool {
        !is_user_task(view, task) && self.0.insert(task)
    }

    pub(crate) fn contains(&self, task: TaskId) -> bool {
        self.0.contains(&task)
    }

    /// Forgets a task whose record was removed from this device.
    pub(crate) fn forget(&mut self, task: TaskId) {
        self.0.remove(&task);
    }

    /// The tasks of one type, as far as their specifications are in memory.
    pub fn of_type<'a>(&'a self, view: SchedulerView<'a>, task_type: &'a str) -> impl Iterator<Item = TaskId> + 'a {
        let has_type = move |task: &TaskId| view.spec(*task).is_some_and(|spec| spec.task_type == task_type);
        self.0.iter().copied().filter(has_type)
    }

    pub(crate) fn counts(&self, view: SchedulerView<'_>) -> SystemTaskCounts {
        let count = |predicate: &dyn Fn(TaskId) -> bool| self.0.iter().filter(|task| predicate(**task)).count();
        SystemTaskCounts {
            open: count(&|task| view.record(task).is_some_and(|record| !record.resolve().is_reportable())),
            kept: count(&|task| view.keeps(task)),
            resting: count(&|task| view.keeps(task) && view.record(task).is_none()),
        }
    }
}

/// The task that an event is about. `Alarm` is left out, because users must learn of contradictory records even
/// if they belong to a system task.
pub(crate) const fn task_of(event: &SchedulerEvent) -> Option<TaskId> {
    match event {
        SchedulerEvent::Submitted { task }
        | SchedulerEvent::Leased { task, .. }
        | SchedulerEvent::Speculated { task, .. }
        | SchedulerEvent::Started { task, .. }
        | SchedulerEvent::Progress { task, .. }
        | SchedulerEvent::Closed { task, .. }
        | SchedulerEvent::Settled { task }
        | SchedulerEvent::Alert { task, .. } => Some(*task),
        _ => None,
    }
}

/// Whether a user submitted the task, as far as is known.
pub(crate) fn is_user_task(view: SchedulerView<'_>, task: TaskId) -> bool {
    view.spec(task).is_none_or(|spec| !is_system_task(&spec.task_type))
}

/// The newest task that a user submitted here, as far as it is known after a start.
pub(crate) fn newest_of_user(view: SchedulerView<'_>) -> Option<TaskId> {
    view.newest_accepted()
        .filter(|task| is_user_task(view, *task))
        .or_else(|| view.tasks().rev().find(|task| was_accepted_here(view, *task) && is_user_task(view, *task)))
}

fn was_accepted_here(view: SchedulerView<'_>, task: TaskId) -> bool {
    let submitted = view.record(task).and_then(|record| record.resolve().submitted);
    submitted.is_some_and(|submitted| submitted.by == view.me())
}
