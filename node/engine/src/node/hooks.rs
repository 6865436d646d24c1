//! Reports events of tasks to a program that embeds a node.

use crate::driver::NodeHandle;
use rc_node_config::TaskHooks;
use rc_node_model::reports::DriverError;
use rc_scheduler::{SchedulerEvent, Status};
use std::sync::Arc;
use tokio::sync::broadcast::error::RecvError;

/// Calls the hooks until the node stops.
pub(crate) async fn tell(hooks: Arc<dyn TaskHooks>, handle: NodeHandle) {
    let mut news = handle.watch();
    loop {
        match news.recv().await {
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
