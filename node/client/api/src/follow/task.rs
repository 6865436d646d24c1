//! Waits for the end of one task, also through restarts of the node.

use super::NoFitTimer;
use crate::client::{ApiClient, ClientError};
use rc_node_model::api::ResultView;
use rc_node_model::routes::{RESULT, ResultQuery};
use rc_scheduler::Status;
use std::time::Duration;
use tokio::time::Instant;

/// The length of one waiting request. It is repeated until the task ends.
const ASK_TIME: Duration = Duration::from_hours(1);
/// The same while the wait may end for lack of a device.
const LOOK_TIME: Duration = Duration::from_secs(1);

/// Limits on waiting.
#[derive(Debug, Clone, Copy, Default)]
pub struct WaitLimits {
    /// Stop after this long.
    pub timeout: Option<Duration>,
    /// Stop when no device has been suitable for a while.
    pub needs_device: bool,
}

/// The state of a task at the end of a wait.
#[derive(Debug)]
#[non_exhaustive]
pub struct FollowedTask {
    /// Its result, or its status if it has not ended.
    pub view: ResultView,
    /// The wait has ended because no device is suitable.
    pub lacks_device: bool,
}

/// Waits until a task has ended, or a limit is reached.
pub async fn follow_task(client: &mut ApiClient, id: &str, limits: WaitLimits) -> Result<FollowedTask, ClientError> {
    let began = Instant::now();
    let mut id = id.to_owned();
    let mut no_fit = NoFitTimer::default();
    loop {
        let left = limits.timeout.map_or(Duration::MAX, |timeout| timeout.saturating_sub(began.elapsed()));
        let wait = left.min(if limits.needs_device { LOOK_TIME } else { ASK_TIME });
        let query = ResultQuery { wait: Some(wait.as_secs_f64()) };
        let view = client.call_through_restart(RESULT.of(&id).query(&query)).await?;

        if view.status().is_some_and(Status::is_terminal) || left.is_zero() {
            return Ok(FollowedTask { view, lacks_device: false });
        }
        if limits.needs_device && no_fit.is_over(view.reason(), view.attempt.is_some()) {
            return Ok(FollowedTask { view, lacks_device: true });
        }
        // A name may mean a newer task in the meantime.
        id = view.task_id;
    }
}
