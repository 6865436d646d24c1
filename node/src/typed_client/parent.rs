//! Ties a client's waits to the task whose handler uses the client: frees that task's slot, and passes its stop on.
//!
//! A client of [`Client::for_task`] knows its parent. Any other client finds the parent by the thread on which it waits.
//! That may also be a background task of an earlier handler, so such a client never cancels anything.

use super::{CallError, Client, SubmittedTask};
use rc_node_handler::{SubtaskWait, TaskContext};
use rc_node_runner::executor::current_attempt;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use tokio::runtime::Handle;
use tokio::sync::Mutex;

/// The task for which a client was made.
pub(super) struct ParentTask {
    // The wrappers keep `Client` unwind-safe. Both values stay valid after a panic.
    ctx: AssertUnwindSafe<TaskContext>,
    /// Lets the subtasks be cancelled one after another, or a large `map` would open a thousand connections.
    cancel_turn: AssertUnwindSafe<Mutex<()>>,
}

impl ParentTask {
    pub(super) fn new(ctx: &TaskContext) -> Self {
        Self { ctx: AssertUnwindSafe(ctx.clone()), cancel_turn: AssertUnwindSafe(Mutex::new(())) }
    }
}

impl std::fmt::Debug for ParentTask {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_tuple("ParentTask").field(&self.ctx.task()).finish()
    }
}

impl Client {
    /// The task whose handler uses this client, if any.
    pub(super) fn parent_attempt(&self) -> Option<TaskContext> {
        self.parent.as_ref().map(|parent| parent.ctx.0.clone()).or_else(current_attempt)
    }

    /// Frees the parent's slot while the returned value lives.
    pub(super) fn free_parents_slot(&self) -> Result<Option<SubtaskWait>, CallError> {
        let wait = self.parent_attempt().map(|parent| parent.begin_subtask_wait()).transpose();
        wait.map_err(|error| CallError::TooManyWaiting(error.message))
    }
}

/// Runs `wait`, which waits for `task`, with the parent's slot free. Ends early if the parent is stopped.
pub(super) async fn wait_as_parent<T>(
    task: &SubmittedTask,
    wait: impl Future<Output = Result<T, CallError>>,
) -> Result<T, CallError> {
    let _free_slot = task.client.free_parents_slot()?;
    let Some(parent) = &task.client.parent else { return wait.await };

    let _guard = CancelWithParent { task, parent };
    tokio::select! {
        biased;
        () = parent.ctx.cancelled() => Err(CallError::Cancelled { task: task.id().to_owned() }),
        result = wait => result,
    }
}

/// Cancels a subtask if its parent has been stopped. This happens on drop, because a handler drops its other waits when
/// the first one fails.
struct CancelWithParent<'a> {
    task: &'a SubmittedTask,
    parent: &'a Arc<ParentTask>,
}

impl Drop for CancelWithParent<'_> {
    fn drop(&mut self) {
        if self.parent.ctx.is_cancelled()
            && !self.task.may_be_shared
            && let Ok(runtime) = Handle::try_current()
        {
            let task = self.task.clone();
            let parent = Arc::clone(self.parent);
            runtime.spawn(async move {
                let _turn = parent.cancel_turn.lock().await;
                if let Err(error) = task.cancel().await {
                    tracing::warn!(task = task.id(), %error, "cannot cancel the subtask of a stopped task");
                }
            });
        }
    }
}
