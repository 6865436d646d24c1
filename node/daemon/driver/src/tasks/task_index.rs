//! Finds the tasks on this device by properties that the scheduler does not know: a deadline for the start, and whether a
//! user submitted them. Passes changes on to the node's observers.

use crate::hooks::{TaskObservers, TaskVeto};
use crate::tasks::overdue::StartDeadlines;
use crate::tasks::system_tasks::{SystemTaskCounts, SystemTasks, is_user_task, newest_of_user, task_of};
use rc_node_model::job::JobRef;
use rc_scheduler::{BatchId, Fact, SchedulerEvent, SchedulerView, TaskId};

/// The indexes over the tasks on this device.
pub struct TaskIndex {
    overdue: StartDeadlines,
    /// The tasks that only store something.
    pub system_tasks: SystemTasks,
    /// The indexes of the rest of the node.
    pub observers: TaskObservers,
    /// Bars the tasks of revoked devices.
    pub veto: Box<dyn TaskVeto>,
    last_accepted: Option<TaskId>,
    /// The last job that began here since the node started.
    last_job: Option<StartedJob>,
}

#[derive(Clone, Copy)]
struct StartedJob {
    id: BatchId,
    first_task: TaskId,
}

impl StartedJob {
    /// The job that begins with this task; `None` unless it is the first task of a batch. The numbered parts in which a
    /// large batch is submitted begin no job.
    fn beginning_with(task: TaskId, view: SchedulerView<'_>) -> Option<Self> {
        let id = JobRef::of(view.spec(task)?).begun_job()?;
        Some(Self { id, first_task: task })
    }
}

impl TaskIndex {
    /// Looks through the tasks that the last run of the node left.
    pub fn new(view: SchedulerView<'_>, observers: TaskObservers, veto: Box<dyn TaskVeto>) -> Self {
        Self {
            overdue: StartDeadlines::of(view),
            system_tasks: SystemTasks::of(view),
            observers,
            veto,
            last_accepted: newest_of_user(view),
            last_job: None,
        }
    }

    /// Updates the indexes with a fact that is about to be stored.
    pub(crate) fn note(&mut self, task: TaskId, fact: &Fact, view: SchedulerView<'_>) {
        self.overdue.note(task, fact, view);
        self.veto.note(task, fact);
        for observer in &mut self.observers.0 {
            observer.fact_stored(task, fact, view);
        }
    }

    /// Tells the observers that an attempt on this device has ended.
    pub(crate) fn attempt_ended(&mut self, task: TaskId) {
        for observer in &mut self.observers.0 {
            observer.attempt_ended(task);
        }
    }

    /// Forgets a task whose record was removed from this device.
    pub(crate) fn forget(&mut self, task: TaskId) {
        self.system_tasks.forget(task);
        for observer in &mut self.observers.0 {
            observer.task_removed(task);
        }
    }

    /// Remembers the last task and the last job among tasks that this device has accepted.
    pub(crate) fn accepted(&mut self, tasks: &[TaskId], view: SchedulerView<'_>) {
        // A large batch is submitted in numbered parts. The node submits those after part 1 by itself, so they do not count
        // as a user's last task. Other tasks have no part number, and `None` compares as less than `Some(1)`.
        let part_number = |task| view.spec(task).and_then(|spec| spec.batch?.batch.part());
        let last = tasks.iter().rev().copied().find(|task| is_user_task(view, *task) && part_number(*task) <= Some(1));
        self.last_accepted = last.or(self.last_accepted);

        let job = tasks.iter().find_map(|task| StartedJob::beginning_with(*task, view));
        self.last_job = job.or(self.last_job);
    }

    /// The last job that began on this device. The scheduler's newest batch is only a fallback: a running `map` stores each
    /// progress report as a task of its batch, which makes that batch the newest again.
    pub(crate) fn last_job(&self, view: SchedulerView<'_>) -> Option<BatchId> {
        self.last_job.filter(|job| view.keeps(job.first_task)).map(|job| job.id).or_else(|| view.newest_batch())
    }

    /// The last task that a user submitted on this device.
    pub(crate) const fn last_accepted(&self) -> Option<TaskId> {
        self.last_accepted
    }

    /// Takes out the tasks whose deadline for the start has passed.
    pub(crate) fn take_overdue(&mut self, now_ms: u64) -> Vec<TaskId> {
        self.overdue.take(now_ms)
    }

    /// Whether an event is about a system task. Notes such a task if it is new.
    pub(crate) fn is_about_system_task(&mut self, event: &SchedulerEvent, view: SchedulerView<'_>) -> bool {
        let Some(task) = task_of(event) else { return false };
        let is_new_system_task = self.system_tasks.note(view, task);
        // The task may store a schedule, which must not run if a device submitted it after its revocation.
        if is_new_system_task && !self.veto.bars(view, task) {
            for observer in &mut self.observers.0 {
                observer.system_task_arrived(view, &self.system_tasks);
            }
        }
        self.system_tasks.contains(task)
    }

    pub(crate) fn system_task_counts(&self, view: SchedulerView<'_>) -> SystemTaskCounts {
        self.system_tasks.counts(view)
    }
}
