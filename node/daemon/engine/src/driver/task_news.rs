//! Waits until something may have happened to a task.

use rc_scheduler::{SchedulerEvent, TaskId};
use std::time::Duration;
use tokio::sync::broadcast;

/// Pause between two checks of the task while no event about it arrives.
const LOOK_EVERY: Duration = Duration::from_millis(500);

/// Waits for an event about the task, but not longer than [`LOOK_EVERY`].
pub(super) async fn news(news: &mut broadcast::Receiver<SchedulerEvent>, task: TaskId) {
    let until = tokio::time::sleep(LOOK_EVERY);
    tokio::pin!(until);
    loop {
        tokio::select! {
            () = &mut until => return,
            event = news.recv() => match event {
                Ok(SchedulerEvent::PeerLost { .. }) | Err(broadcast::error::RecvError::Lagged(_)) => return,
                Ok(event) if about(&event) == Some(task) => return,
                Ok(_) => {}
                Err(broadcast::error::RecvError::Closed) => return until.await,
            }
        }
    }
}

const fn about(event: &SchedulerEvent) -> Option<TaskId> {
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
