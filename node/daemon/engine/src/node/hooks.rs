//! Reports events of tasks to a program that embeds a node.

use crate::handle::NodeHandle;
use rc_node_base::boxed;
use rc_node_config::TaskHooks;
use rc_node_model::reports::DriverError;
use rc_scheduler::{SchedulerEvent, Status};
use std::sync::Arc;
use tokio::sync::broadcast::{Receiver, error::RecvError};
use tokio_util::sync::{CancellationToken, DropGuard};

/// Calls the hooks for all events from now on. Dropping the guard ends that, after the events that have already
/// happened. Until then, the hooks keep the node running.
pub(crate) fn spawn(hooks: Arc<dyn TaskHooks>, handle: &NodeHandle) -> DropGuard {
    let stopped = CancellationToken::new();
    boxed::spawn(tell(hooks, handle.clone(), handle.watch(), stopped.clone()));
    stopped.drop_guard()
}

async fn tell(
    hooks: Arc<dyn TaskHooks>,
    handle: NodeHandle,
    mut news: Receiver<SchedulerEvent>,
    stopped: CancellationToken,
) {
    loop {
        // The channel never closes, because the handle has a sender.
        let event = tokio::select! {
            biased;
            event = news.recv() => event,
            () = stopped.cancelled() => return,
        };
        match event {
            Ok(SchedulerEvent::Submitted { task }) => hooks.on_submit(task),
            Ok(SchedulerEvent::Leased { task, to, .. }) => hooks.on_schedule(task, to),
            Ok(SchedulerEvent::Started { task, .. }) => hooks.on_start(task),
            Ok(SchedulerEvent::Progress { task, percent, text, .. }) => hooks.on_progress(task, percent, &text),
            Ok(SchedulerEvent::Settled { task }) => match handle.task(task).await {
                Err(DriverError::Stopping) => return,
                // The record is already gone, so the result is unknown.
                Err(_) => {}
                Ok(report) if report.status == Status::Completed => hooks.on_complete(task),
                Ok(report) => match &report.error {
                    Some((class, message)) => hooks.on_error(task, class.word(), message),
                    None => hooks.on_error(task, report.status.word(), ""),
                },
            },
            Ok(_) => {}
            Err(RecvError::Lagged(missed)) => tracing::warn!(
                missed,
                "event hooks of the program that embeds this node are too slow and missed events"
            ),
            Err(RecvError::Closed) => return,
        }
    }
}
