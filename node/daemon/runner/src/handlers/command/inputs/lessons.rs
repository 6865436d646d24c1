//! Remembers what an attempt has shown about the inputs that its task needs, until the task runs again on this device.

use std::collections::VecDeque;
use std::sync::Mutex;

use rc_node_base::locks::locked;
use rc_node_handler::{OutputStream, TaskContext};
use rc_node_model::command::stop_notice;
use rc_node_model::task::error::TaskError;
use rc_node_model::task_types::command::CheckedCommand;
use rc_scheduler::{RerunCause, RerunMark};

use crate::handlers::command::CommandHandler;

/// Most tasks that are remembered. A task comes back at once.
const TASKS_MAX: usize = 1024;

/// The ids of tasks that have to run again, each with the change that its next attempt needs. The newest is last.
pub(crate) struct TaskLessons<Lesson>(Mutex<VecDeque<(String, Lesson)>>);

impl<Lesson> Default for TaskLessons<Lesson> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<Lesson: Clone> TaskLessons<Lesson> {
    pub(crate) fn latest(&self, ctx: &TaskContext) -> Option<Lesson> {
        locked(&self.0).iter().rfind(|(task, _)| task == ctx.task()).map(|(_, lesson)| lesson.clone())
    }
}

impl<Lesson: PartialEq> TaskLessons<Lesson> {
    pub(crate) fn add(&self, ctx: &TaskContext, lesson: Lesson) {
        let mut all = locked(&self.0);
        if all.len() == TASKS_MAX {
            all.pop_front();
        }
        all.push_back((ctx.task().to_owned(), lesson));
    }

    pub(super) fn has(&self, ctx: &TaskContext, lesson: &Lesson) -> bool {
        locked(&self.0).iter().any(|(task, known)| task == ctx.task() && known == lesson)
    }
}

pub(crate) fn may_run_again(ctx: &TaskContext, payload: &CheckedCommand) -> bool {
    payload.terminal.is_none()
        && payload.checkpoint.is_none()
        && ctx.settings().reruns.permits_here(RerunCause::Fallback)
}

impl CommandHandler {
    /// The error with which an attempt ends so that its task runs again on this device, with its inputs at other places.
    pub(super) fn run_again_here(&self, ctx: &TaskContext, why: String) -> TaskError {
        self.run_again_with_notice(ctx, why, &stop_notice::about_mounts())
    }

    /// The same for any cause. The readers of the command's output get the `notice`.
    pub(crate) fn run_again_with_notice(&self, ctx: &TaskContext, why: String, notice: &str) -> TaskError {
        if ctx.settings().reruns.is_single && !ctx.captured().0.bytes.is_empty() {
            ctx.output(OutputStream::Stderr, notice.as_bytes());
        }
        ctx.set_rerun(RerunMark::new(RerunCause::Fallback, Vec::from_iter(self.programs.device())));
        TaskError::task(why)
    }
}
