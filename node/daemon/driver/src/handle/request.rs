//! The requests that a [`DriverHandle`](crate::handle::DriverHandle) sends to the driver, each with the channel
//! for its answer.

use crate::event_loop::shutdown::StopOutcome;
use crate::event_loop::state::Driver;
use crate::handle::answer::ReplySender;
use crate::handle::pending::AcceptedTasks;
use crate::handle::waiters::TaskWaiter;
use rc_node_model::reports::TaskReport;
use rc_scheduler::{NewTask, TaskId};

/// A request. Almost all requests are a [`DriverRequest::Call`]. The requests that occur for every task have their own
/// variants, which saves an allocation.
pub(crate) enum DriverRequest {
    Submit {
        tasks: Vec<NewTask>,
        disks: Option<usize>,
        answer: ReplySender<AcceptedTasks>,
    },
    Task {
        task: TaskId,
        answer: ReplySender<TaskReport>,
    },
    /// Answered with `NotFound` at once if the task's record is not on this device.
    Wait {
        task: TaskId,
        waiter: TaskWaiter,
    },
    /// Runs between two inputs of the scheduler, so it must not block.
    Call(Box<dyn FnOnce(&mut Driver) + Send>),
    /// The only request that a stopping driver handles.
    Shutdown {
        answer: ReplySender<StopOutcome>,
    },
}

impl DriverRequest {
    /// A request that runs `call`, which must answer.
    pub(crate) fn call<T: Send + 'static>(
        answer: ReplySender<T>,
        call: impl FnOnce(&mut Driver, ReplySender<T>) + Send + 'static,
    ) -> Self {
        Self::Call(Box::new(move |driver| call(driver, answer)))
    }
}
