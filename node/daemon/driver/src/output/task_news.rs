//! Waits until something may have happened to a task.

use rc_scheduler::{SchedulerEvent, TaskId};
use std::time::Duration;
use tokio::sync::broadcast;

/// Pause between two checks of the task while no event about it arrives.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Waits for an event about the task, but not longer than [`POLL_INTERVAL`].
pub(crate) async fn news(events: &mut broadcast::Receiver<SchedulerEvent>, task: TaskId) {
    let timeout = tokio::time::sleep(POLL_INTERVAL);
    tokio::pin!(timeout);
    loop {
        tokio::select! {
            () = &mut timeout => return,
            event = events.recv() => match event {
                // The lost device may have run the task, and the missed events may have been about it.
                Ok(SchedulerEvent::PeerLost { .. }) | Err(broadcast::error::RecvError::Lagged(_)) => return,
                Ok(event) if task_of(&event) == Some(task) => return,
                Ok(_) => {}
                // No further event will come. Returning at once would make a caller's loop spin.
                Err(broadcast::error::RecvError::Closed) => return timeout.await,
            }
        }
    }
}

const fn task_of(event: &SchedulerEvent) -> Option<TaskId> {
    match event {
        SchedulerEvent::Submitted { task }
        | SchedulerEvent::Leased { task, .. }
        | SchedulerEvent::Speculated { task, .. }
        | SchedulerEvent::Started { task, .. }
        | SchedulerEvent::Closed { task, .. }
        | SchedulerEvent::Settled { task } => Some(*task),
        _ => None,
    }
}
