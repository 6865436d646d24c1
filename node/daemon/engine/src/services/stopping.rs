//! Decides how long a replica gets to stop.

use super::driver::options_of;
use rc_node_serve::CONNECTIONS_GRACE;
use rc_scheduler::service::is_replica;
use rc_scheduler::{SchedulerView, StopReason, TaskId};
use std::time::Duration;

/// Limit on the time that a replica gets to stop if the device is reclaimed, or its node stops.
const URGENT_STOP_GRACE_MAX: Duration = Duration::from_secs(60);

/// The time between asking a replica to stop and killing it; `None` for other tasks.
pub(crate) fn stop_grace(view: SchedulerView<'_>, task: TaskId, why: StopReason) -> Option<Duration> {
    if !view.spec(task).is_some_and(is_replica) {
        return None;
    }

    let timeout = options_of(view, task).stop_timeout();
    Some(match why {
        StopReason::Cancelled => CONNECTIONS_GRACE + timeout,
        StopReason::Drained => timeout,
        StopReason::Superseded | StopReason::Isolated | StopReason::Woke => timeout.min(URGENT_STOP_GRACE_MAX),
    })
}
