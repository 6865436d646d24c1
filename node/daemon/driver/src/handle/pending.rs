//! The requests that have no answer yet: they wait for a reply of the scheduler, or for the end of a task.

use crate::handle::answer::{ReplySender, answer};
use crate::handle::waiters::{TaskWaiter, TaskWaiters};
use crate::report;
use crate::tasks::task_index::TaskIndex;
use rc_node_base::clock;
use rc_node_model::reports::DriverError;
use rc_scheduler::{CommandId, CommandReply, DeviceId, SchedulerView, TaskId};
use std::collections::BTreeMap;

/// The answer to a submit.
#[derive(Clone, Debug)]
pub struct AcceptedTasks {
    /// The tasks' ids, in the order submitted.
    pub tasks: Vec<TaskId>,
    /// Devices that have stored all of them. This device is the first, unless a repeated idempotency key has found the
    /// tasks only elsewhere.
    pub disks: Vec<DeviceId>,
    /// The lowest number of disks that any of the tasks is on.
    pub least: usize,
}

/// Turns a reply of the scheduler into the answer to a request, and sends that.
type ReplyReader = Box<dyn FnOnce(SchedulerView<'_>, CommandReply) + Send>;

/// A request that the scheduler is working on.
pub(crate) enum PendingCommand {
    /// Submits have their own variant, because a closure would cost an allocation for each task.
    Submit(ReplySender<AcceptedTasks>),
    Other(ReplyReader),
}

/// The requests that have no answer yet.
#[derive(Default)]
pub struct PendingRequests {
    commands: BTreeMap<CommandId, PendingCommand>,
    last_command: CommandId,
    waiters: TaskWaiters,
}

impl PendingRequests {
    /// Keeps a request until the scheduler replies to the command with the returned id.
    pub(crate) fn add(&mut self, pending: PendingCommand) -> CommandId {
        self.last_command += 1;
        self.commands.insert(self.last_command, pending);
        self.last_command
    }

    pub(crate) fn handle_reply(
        &mut self,
        id: CommandId,
        reply: CommandReply,
        view: SchedulerView<'_>,
        index: &mut TaskIndex,
    ) {
        let Some(pending) = self.commands.remove(&id) else { return };
        match (pending, reply) {
            (PendingCommand::Submit(to), CommandReply::Accepted { tasks, disks, least }) => {
                index.accepted(&tasks, view);
                answer(to, Ok(AcceptedTasks { tasks, disks, least }));
            }
            (PendingCommand::Submit(to), reply) => answer(to, Err(error_of_reply(reply))),
            (PendingCommand::Other(read), reply) => read(view, reply),
        }
    }

    /// Adds a waiter, or answers it at once if the task has ended. Returns the waiter if the task's record is not
    /// on this device.
    pub(crate) fn wait(&mut self, task: TaskId, waiter: TaskWaiter, view: SchedulerView<'_>) -> Option<TaskWaiter> {
        let Some(record) = view.record(task) else { return Some(waiter) };
        if !record.resolve().is_reportable() {
            self.waiters.add(task, waiter);
            return None;
        }

        let Some(report) = report::kept(view, task, clock::now()) else { return Some(waiter) };
        waiter.answer(task, Ok(report));
        None
    }

    /// Answers the waiters of a task whose end may now be reported.
    pub(crate) fn answer_waiters(&mut self, task: TaskId, view: SchedulerView<'_>) {
        // The last waiter is set aside to get the report itself, so a single waiter costs no clone.
        let mut waiters = self.waiters.take(task);
        let Some(last) = waiters.pop() else { return };

        let report = report::kept(view, task, clock::now()).ok_or(DriverError::NotFound);
        for waiter in waiters {
            waiter.answer(task, report.clone());
        }
        last.answer(task, report);
    }

    /// Tells the waiters of a task that its record is removed from this device, so they must ask other devices.
    pub(crate) fn record_removed(&mut self, task: TaskId) {
        for waiter in self.waiters.take(task) {
            waiter.answer(task, Err(DriverError::NotFound));
        }
    }
}

/// The error for a reply that does not contain the requested data.
pub(crate) fn error_of_reply(reply: CommandReply) -> DriverError {
    match reply {
        CommandReply::Refused(refusal) => DriverError::Refused(refusal),
        CommandReply::Unknown(silent) => DriverError::Unknown(silent),
        _ => DriverError::NotFound,
    }
}
