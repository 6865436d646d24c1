//! Tells the tasks of users from system tasks, which the product creates to store something, such as templates. System
//! tasks are part of no count, event, metric, trace or alert.

use rc_node_model::catalog::{SCHEDULE_KEPT_AS, ScheduleKind, is_system_task};
use rc_node_model::compat::NodeRelease;
use rc_node_model::serve::ServiceSpec;
use rc_scheduler::schedule::RUN_KEY_PREFIX;
use rc_scheduler::service::{DEFINITION_TYPE, ReplicaId};
use rc_scheduler::{SchedulerEvent, SchedulerView, TaskId, TaskSpec};
use std::collections::BTreeSet;

/// The system tasks with a record on this device. After a restart, ended ones are missing, because their specifications
/// are on disk only.
#[derive(Debug, Default)]
pub(crate) struct SystemTasks(BTreeSet<TaskId>);

/// The numbers of system tasks on this device.
pub(super) struct SystemTaskCounts {
    pub(super) open: usize,
    /// Stored on this device, whether open or ended.
    pub(super) kept: usize,
    /// Ended, with the record on disk only.
    pub(super) resting: usize,
}

impl SystemTasks {
    /// Looks through the tasks that the last run of the node left.
    pub(super) fn of(view: SchedulerView<'_>) -> Self {
        Self(view.tasks().filter(|task| !is_user_task(view, *task)).collect())
    }

    /// Adds a task if it is a system task. Returns true only for a system task that was not in the set.
    pub(super) fn note(&mut self, view: SchedulerView<'_>, task: TaskId) -> bool {
        !is_user_task(view, task) && self.0.insert(task)
    }

    pub(super) fn contains(&self, task: TaskId) -> bool {
        self.0.contains(&task)
    }

    /// Forgets a task whose record was removed from this device.
    pub(super) fn forget(&mut self, task: TaskId) {
        self.0.remove(&task);
    }

    /// The tasks of one type, as far as their specifications are in memory.
    pub(crate) fn of_type<'a>(
        &'a self,
        view: SchedulerView<'a>,
        task_type: &'a str,
    ) -> impl Iterator<Item = TaskId> + 'a {
        let has_type = move |task: &TaskId| view.spec(*task).is_some_and(|spec| spec.task_type == task_type);
        self.0.iter().copied().filter(has_type)
    }

    /// Whether a task is a run of a schedule, or a replica of a service, that a release before 0.3.0 has defined. The
    /// task cannot say so itself, because devices of all versions must submit it with the same id.
    pub(super) fn is_before_0_3(&self, view: SchedulerView<'_>, spec: &TaskSpec) -> bool {
        let specs_of_type = |task_type| self.of_type(view, task_type).filter_map(|task| view.spec(task));

        if let Some(replica) = ReplicaId::of(spec) {
            let mut services = specs_of_type(DEFINITION_TYPE).filter_map(ServiceSpec::of);
            return services.any(|(name, service)| {
                name == replica.service && service.revision == replica.revision && service.before_0_3
            });
        }

        // In the key of a schedule's run, the schedule's id stands between the prefix and the next slash.
        let run = spec.idempotency_key.as_deref().and_then(|key| key.strip_prefix(RUN_KEY_PREFIX)?.split_once('/'));
        let Some((schedule_id, _)) = run else { return false };
        let newest_version = specs_of_type(SCHEDULE_KEPT_AS)
            .filter_map(ScheduleKind::stored_by)
            .filter(|schedule| schedule.id == schedule_id)
            .max_by_key(|schedule| schedule.begun_ms);
        // A schedule's "meaning" is the release whose rules its runs follow.
        newest_version.is_some_and(|schedule| schedule.meaning() == Some(NodeRelease::V0_2))
    }

    pub(super) fn counts(&self, view: SchedulerView<'_>) -> SystemTaskCounts {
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
pub(super) const fn task_of(event: &SchedulerEvent) -> Option<TaskId> {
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
pub(super) fn is_user_task(view: SchedulerView<'_>, task: TaskId) -> bool {
    view.spec(task).is_none_or(|spec| !is_system_task(&spec.task_type))
}

/// The newest task that a user submitted here, as far as it is known after a start.
pub(super) fn newest_of_user(view: SchedulerView<'_>) -> Option<TaskId> {
    view.newest_accepted()
        .filter(|task| is_user_task(view, *task))
        .or_else(|| view.tasks().rev().find(|task| was_accepted_here(view, *task) && is_user_task(view, *task)))
}

fn was_accepted_here(view: SchedulerView<'_>, task: TaskId) -> bool {
    let submitted = view.record(task).and_then(|record| record.resolve().submitted);
    submitted.is_some_and(|submitted| submitted.by == view.me())
}
