//! Waits for the end of a task, and describes its last run.

use crate::error::{CliError, ExitKind};
use rc_node_base::calendar::timestamp::parse_rfc3339;
use rc_node_client::client::ApiClient;
use rc_node_client::follow::{WaitLimits, follow_task};
use rc_node_model::api::{ResultView, UsageView};
use rc_scheduler::Status;

/// Whether a status is final.
pub fn is_end(status: Option<Status>) -> bool {
    status.is_some_and(Status::is_terminal)
}

/// Waits for a task's end, however long that takes, and through restarts of the node.
pub async fn end_of(client: &mut ApiClient, id: &str) -> Result<ResultView, CliError> {
    Ok(follow_task(client, id, WaitLimits::default()).await?.view)
}

/// Returns the error, unless it says that the node has stopped, and the node runs again soon.
pub async fn outlast_restart(client: &mut ApiClient, error: CliError) -> Result<(), CliError> {
    if error.exit == ExitKind::NoDaemon && client.wait_for_restart().await { Ok(()) } else { Err(error) }
}

/// The last attempt of a task.
#[derive(Clone, Debug)]
pub struct TaskRun {
    /// The id of the task.
    pub task: String,
    /// The id of its device.
    pub device: String,
    /// Its length.
    pub seconds: f64,
    /// The resources that it has used.
    pub usage: Option<UsageView>,
}

impl TaskRun {
    /// `None` for a task that has not run to an end.
    pub fn new(task: &str, device: &str, times: [Option<&String>; 2], usage: Option<UsageView>) -> Option<Self> {
        let [start, end] = times.map(|time| parse_rfc3339(time?));
        let seconds = end?.saturating_sub(start?).max(1) as f64 / 1e3;
        Some(Self { task: task.to_owned(), device: device.to_owned(), seconds, usage })
    }
}
