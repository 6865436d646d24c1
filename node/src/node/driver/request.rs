//! The requests that a [`Handle`](super::Handle) sends to the driver, each with the channel for its answer.

use super::answer::Answer;
use super::pending::Accepted;
use super::state::Driver;
use super::waiters::Waiter;
use crate::observe::reports::TaskReport;
use rc_scheduler::{NewTask, TaskId};

/// A request. Almost all are a [`Request::Call`]; those that every task causes have variants of their own, which spares
/// them an allocation.
pub(super) enum Request {
    Submit {
        tasks: Vec<NewTask>,
        disks: Option<usize>,
        answer: Answer<Accepted>,
    },
    Task {
        task: TaskId,
        answer: Answer<TaskReport>,
    },
    /// Answered with `NotFound` at once if the task's record is not on this device.
    Wait {
        task: TaskId,
        waiter: Waiter,
    },
    /// Runs between two inputs of the scheduler, so it must not block.
    Call(Box<dyn FnOnce(&mut Driver) + Send>),
    /// The only request that a stopping driver handles.
    Shutdown {
        answer: Answer<()>,
    },
}

impl Request {
    /// A request that runs `call`, which must answer.
    pub(super) fn call<T: Send + 'static>(
        answer: Answer<T>,
        call: impl FnOnce(&mut Driver, Answer<T>) + Send + 'static,
    ) -> Self {
        Self::Call(Box::new(move |driver| call(driver, answer)))
    }
}
