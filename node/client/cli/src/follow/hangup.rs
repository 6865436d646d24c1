//! Lets a running command finish after its terminal has closed, for `exec` and `map`. The node cancels the command if it takes
//! longer than [`GRACE_HOURS`], unless somebody has attached to it by then.

use crate::client::ApiClient;
use rc_node_model::routes::{CANCEL_LATER, CancelLaterQuery, NOT_LIVE, TASK};
use rc_scheduler::Status;
use std::time::Duration;

/// Long enough for a night, and for a command of hours on a slow device.
const GRACE_HOURS: u64 = 12;

/// Gives a task its time to finish if it has started. Returns `false` if the caller has to cancel the task.
pub(crate) async fn leave_running(client: &mut ApiClient, task: &str) -> bool {
    match client.call(TASK.of(task).query(&NOT_LIVE)).await.ok().and_then(|task| task.status()) {
        Some(Status::Running) => {
            let query = CancelLaterQuery { after: Some(Duration::from_hours(GRACE_HOURS).as_secs_f64()) };
            client.call(CANCEL_LATER.of(task).query(&query)).await.is_ok()
        }
        status => status == Some(Status::Completed),
    }
}

/// Lets a task run to its end, because somebody waits for it again.
pub(crate) async fn withdraw_limit(client: &mut ApiClient, task: &str) {
    // The caller's wait reports a node that does not answer.
    drop(client.call(CANCEL_LATER.of(task).query(&CancelLaterQuery::default())).await);
}

/// The notice for a log or a terminal that is still read. `fetch` says how to get the results.
pub(crate) fn notice(fetch: &str) -> String {
    format!("rc-node: the terminal has closed; running commands get {GRACE_HOURS} hours to finish, and {fetch}")
}
