//! Runs untrusted code in worker processes, so that a crash, a memory bomb or an endless loop ends one worker and not
//! the node.
//!
//! A worker is this program, started as `rc-node __worker KIND` when first needed and reused for later requests.
//! [`WorkerPool`] is the node's side, [`serve`] the worker's, and [`WorkerFrame`] the message format. The content of
//! messages is up to each kind of worker.

mod frame;
mod pool;
mod serve;

pub(in crate::handlers) use frame::WorkerFrame;
pub use frame::fuzz_frames;
pub use pool::{PoolLimits, WorkerPool};
pub(in crate::handlers) use serve::{send_part, serve};

use std::time::Duration;

use super::DeviceFault;
use rc_node_base::units::show_limit;
use rc_node_handler::TaskContext;
use rc_node_model::task::error::{ErrorClass, TaskError};

/// Longest run of a task in a worker, unless the task's own limit is shorter. A run keeps a CPU core busy.
pub(super) const RUN_MAX: Duration = Duration::from_secs(3600);

/// Completes the error of a task: names the limit if it ran for [`RUN_MAX`], and notes a worker that the system killed
/// or could not start.
pub(super) fn explained(ctx: &TaskContext, error: TaskError) -> TaskError {
    match error.class {
        ErrorClass::ResourceExhausted => ctx.set_device_fault(Some(DeviceFault::Killed)),
        // The executor names the limits of the task and of the device's owner.
        ErrorClass::TimeoutError if ctx.limits().timeout > RUN_MAX => {
            let message = "did not finish within an hour, the most for this task type; a `command` has no such limit";
            return TaskError { message: message.to_owned(), ..error };
        }
        _ => {}
    }
    error
}

/// Names a limit on memory. `own`: the task asked for it.
pub(super) fn memory_limit(bytes: u64, own: bool) -> String {
    let by = if own { "--memory-limit" } else { "the most for this task type" };
    format!("{} of memory ({by})", show_limit(bytes))
}
