//! Waits for one task, follows its progress, and cancels it. Every wait outlasts a restart of the node.

use super::parent::wait_as_parent;
use super::{CallError, Client};
use rc_node_base::parse_error::json_cause;
use rc_node_client::client::ApiClient;
use rc_node_client::follow::{NoFitReason, NoFitTimer, OutputGaps, WaitLimits, follow_task, read_log};
use rc_node_model::api::{LogView, ResultView};
use rc_node_model::routes::{CANCEL, LogsQuery, RESULT};
use rc_scheduler::{Reason, Status};
use serde::de::DeserializeOwned;
use std::time::Duration;

/// The pause between two polls of a task that has no device yet.
const PLACEMENT_POLL_PAUSE: Duration = Duration::from_millis(20);

/// A task that the cluster has accepted. Dropping this does not cancel it.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct SubmittedTask {
    pub(super) client: Client,
    id: String,
    /// Others may wait for the task, too: it has an idempotency key, or this client has not submitted it.
    pub(super) may_be_shared: bool,
}

/// A handler's report through [`TaskContext::progress`](crate::TaskContext::progress).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TaskProgress {
    /// From 0 to 100.
    pub percent: u8,
    /// The handler's text; may be empty.
    pub text: String,
    /// The name of the device that runs the task.
    pub device: String,
}

impl SubmittedTask {
    pub(super) fn new(client: Client, id: String) -> Self {
        Self { client, id, may_be_shared: true }
    }

    /// The id, as `rc-node show` and [`Client::attach`] take it.
    #[must_use]
    pub fn id(&self) -> &str {
        &self.id
    }

    /// Waits for the end of the task, and returns its result.
    ///
    /// # Errors
    /// The task has failed or was cancelled, its result is not an `O`, or the node has been away for a minute.
    pub async fn wait<O: DeserializeOwned>(&self) -> Result<O, CallError> {
        wait_as_parent(self, self.wait_on(&mut self.client.connection())).await
    }

    /// Like [`wait`](Self::wait), and calls `report` for each new progress report. Quick reports may be skipped, and
    /// the percentage begins again if the task moves to another device.
    ///
    /// # Errors
    /// As [`wait`](Self::wait).
    pub async fn wait_with_progress<O: DeserializeOwned>(
        &self,
        report: impl FnMut(&TaskProgress),
    ) -> Result<O, CallError> {
        wait_as_parent(self, self.follow_progress(report)).await
    }

    async fn follow_progress<O: DeserializeOwned>(
        &self,
        mut report: impl FnMut(&TaskProgress),
    ) -> Result<O, CallError> {
        let mut connection = self.client.connection();
        let mut attempt_device = String::new();
        let mut latest = None;

        read_log(&mut connection, &self.id, LogsQuery { follow: true }, OutputGaps::Reported, |line| {
            match line {
                LogView::Attempt { device, .. } => attempt_device.clone_from(device),
                LogView::Progress { percent: Some(percent), text, .. } => {
                    let progress =
                        TaskProgress { percent: *percent, text: text.clone(), device: attempt_device.clone() };
                    if latest.as_ref() != Some(&progress) {
                        report(latest.insert(progress));
                    }
                }
                _ => {}
            }
            // Goes on reading until the log ends with the task.
            true
        })
        .await?;

        self.wait_on(&mut connection).await
    }

    /// The task's status now.
    ///
    /// # Errors
    /// The node does not answer, or no device has the task.
    pub async fn status(&self) -> Result<Status, CallError> {
        let view = self.client.connection().call_through_restart(RESULT.of(&self.id)).await?;
        known_status(view.status(), &view.status)
    }

    /// Cancels the task, and returns its status. It is `Cancelling` until its handler has stopped and its end is
    /// stored. A task that has ended keeps its status.
    ///
    /// # Errors
    /// The node does not answer, or no device has the task.
    pub async fn cancel(&self) -> Result<Status, CallError> {
        let view = self.client.connection().call_through_restart(CANCEL.of(&self.id)).await?;
        known_status(view.status(), &view.status)
    }

    pub(super) async fn wait_on<O: DeserializeOwned>(&self, connection: &mut ApiClient) -> Result<O, CallError> {
        let followed = follow_task(connection, &self.id, WaitLimits::default()).await?;
        read_result(followed.view)
    }

    /// Waits for the result, but cancels a task for which no device is suitable.
    pub(super) async fn wait_unless_unfit<O: DeserializeOwned>(
        &self,
        connection: &mut ApiClient,
    ) -> Result<O, CallError> {
        let limits = WaitLimits { needs_device: true, ..WaitLimits::default() };
        let followed = follow_task(connection, &self.id, limits).await?;
        if followed.lacks_device {
            self.cancel_unfit(&followed.view).await?;
            // The cancel came too late, so the task has a result after all.
            return self.wait_on(connection).await;
        }
        read_result(followed.view)
    }

    /// Returns when some device is suitable for the task, and cancels it if none turns up.
    pub(super) async fn ensure_device(&self, connection: &mut ApiClient) -> Result<(), CallError> {
        let mut no_fit = NoFitTimer::default();
        loop {
            let view = connection.call_through_restart(RESULT.of(&self.id)).await?;
            let is_undecided = view.status() == Some(Status::Pending) && view.reason.is_none();
            let is_unfit = view.reason() == Some(Reason::NoEligibleDevice);

            if view.attempt.is_some() || !(is_undecided || is_unfit) {
                return Ok(());
            }

            // A task with an attempt has left the loop above.
            let has_begun = false;
            if no_fit.is_over(view.reason(), has_begun) {
                return self.cancel_unfit(&view).await;
            }
            tokio::time::sleep(PLACEMENT_POLL_PAUSE).await;
        }
    }

    /// Cancels a task that has no device, and returns [`CallError::NoDevice`]. Returns `Ok` if the task has run in the
    /// meantime.
    async fn cancel_unfit(&self, view: &ResultView) -> Result<(), CallError> {
        if !matches!(self.cancel().await?, Status::Cancelling | Status::Cancelled) {
            return Ok(());
        }
        Err(CallError::NoDevice { why: NoFitReason::new(view.cause.as_ref(), view.detail.as_ref()).words })
    }
}

fn known_status(status: Option<Status>, word: &str) -> Result<Status, CallError> {
    status.ok_or_else(|| CallError::Connection(format!("the node reports the unknown status `{word}`")))
}

/// Reads the result of a task that has ended.
fn read_result<O: DeserializeOwned>(view: ResultView) -> Result<O, CallError> {
    let status = view.status();
    let task = view.task_id;

    if status == Some(Status::Cancelled) {
        return Err(CallError::Cancelled { task });
    }
    if status != Some(Status::Completed) {
        return Err(match view.error {
            Some(error) => CallError::Failed { task, class: error.class, message: error.message },
            None => CallError::Failed { task, class: view.status, message: view.detail.unwrap_or_default() },
        });
    }
    if view.cut.iter().any(|part| part == "result") {
        let why = "it was too long to be stored; return large data as a blob".to_owned();
        return Err(CallError::Output { task, why });
    }

    let json = view.result.as_deref().map_or("null", |result| result.get());
    serde_path_to_error::deserialize(&mut serde_json::Deserializer::from_str(json)).map_err(|error| {
        let cause = json_cause(error.inner(), json);
        let why = match error.path().to_string().as_str() {
            "." => cause,
            field => format!("`{field}`: {cause}"),
        };
        CallError::Output { task, why }
    })
}
