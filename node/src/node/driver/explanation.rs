//! Explains why a task is where it is, and where a planned one would go. Devices with the same view give the same
//! answer.

use super::handle::{DriverError, Handle};
use super::request::Request;
use crate::model::explanation::Explanation;
use futures_util::stream::{self, StreamExt, TryStreamExt};
use rc_scheduler::{Bytes, NewTask, PAYLOAD_BYTES_MAX, Status, TaskId};
use std::collections::{BTreeMap, BTreeSet};

/// Number of tasks whose status is queried at once.
const ASKED_AT_ONCE: usize = 32;

/// The results of the tasks that others depend on; `None` if no device knows the task. Tasks that are missing have not
/// ended.
pub(crate) type DependencyEnds = BTreeMap<TaskId, Option<Status>>;

impl Handle {
    /// Explains the placement of a task.
    ///
    /// # Errors
    /// See [`DriverError`].
    pub async fn explain(&self, task: TaskId) -> Result<Explanation, DriverError> {
        self.ask(|answer| Request::Explain { task, answer }).await
    }

    /// Explains where tasks would go if they were submitted now. Each is planned on its own: it does not occupy slots
    /// for the next.
    ///
    /// # Errors
    /// See [`DriverError`]: [`Handle::submit`] would refuse the tasks as well. Does not check for blobs.
    pub async fn plan(&self, mut tasks: Vec<NewTask>) -> Result<Vec<Explanation>, DriverError> {
        for task in &mut tasks {
            // An idempotency key covers the whole task, but parts of it are only known when it is submitted: the
            // lengths of its blobs, the blob of a long payload, and the ids of tasks submitted with it.
            if task.payload.len() > PAYLOAD_BYTES_MAX || !task.spec.blobs.is_empty() || !task.after_new.is_empty() {
                task.payload = Bytes::default();
                task.spec.idempotency_key = None;
            }
        }
        let after: BTreeSet<_> = tasks.iter().flat_map(|task| task.spec.after.iter().copied()).collect();
        let ends = after.into_iter().map(|task| async move {
            match self.task(task).await {
                Ok(report) => Ok(report.status.is_terminal().then_some((task, Some(report.status)))),
                Err(DriverError::NotFound) => Ok(Some((task, None))),
                // The task may exist on a device that does not answer, so the plan waits for it.
                Err(DriverError::Unknown(_)) => Ok(None),
                Err(error) => Err(error),
            }
        });
        let ends: Vec<_> = stream::iter(ends).buffer_unordered(ASKED_AT_ONCE).try_collect().await?;
        let ended = ends.into_iter().flatten().collect();
        self.ask(|answer| Request::Plan { tasks, ended, answer }).await
    }
}
