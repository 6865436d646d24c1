//! Follows a job by polling, at a pace that suits its size and its expected end.

use super::NoFitReason;
use crate::client::{ApiClient, ClientError};
use rc_node_model::api::{BatchView, WAITING};
use rc_node_model::routes::{BATCH, BATCH_TASKS_SHOWN_MAX, BatchQuery, NOT_LIVE, TASK};
use rc_scheduler::Reason;
use std::time::Duration;
use tokio::time::Instant;

/// Polling interval while waiting; it grows to about 3 % of the time so far.
const LOOK_MIN: Duration = Duration::from_millis(150);
const LOOK_MAX: Duration = Duration::from_secs(2);
/// The interval right before the expected end.
const LOOK_LAST: Duration = Duration::from_millis(20);
/// For a large batch, it is at least this many times as long as a look takes.
const LOOK_PAUSE_FACTOR: u32 = 10;
/// A look that takes longer has waited for a restart of the node.
const LOOK_COUNTED_MAX: Duration = Duration::from_secs(3);
/// Open tasks that are examined; if the others could run, some of them would.
pub(super) const EXAMINED_MAX: usize = 20;

/// The counts of the job that a text means.
pub async fn job_view(client: &mut ApiClient, text: &str) -> Result<BatchView, ClientError> {
    let query = BatchQuery { tasks: Some("none".to_owned()), ..BatchQuery::default() };
    client.call_through_restart(BATCH.of(text).query(&query)).await
}

/// The ids of the first open tasks of a job; none without an answer.
pub async fn open_tasks(client: &mut ApiClient, job: &str) -> Vec<String> {
    let query = BatchQuery { tasks: Some("open".to_owned()), limit: Some(EXAMINED_MAX), from: None };
    let view = client.call(BATCH.of(job).query(&query)).await;
    view.into_iter().flat_map(|view| view.tasks).map(|task| task.task_id).collect()
}

/// The rest of a job, which no device can run now.
#[derive(Debug)]
#[non_exhaustive]
pub struct JobStall {
    /// The number of its tasks.
    pub tasks: usize,
    /// One of those tasks.
    pub task_id: String,
    /// Why that task waits.
    pub why: NoFitReason,
}

/// Keeps the counts of one job current.
#[derive(Debug)]
#[non_exhaustive]
pub struct JobFollower {
    /// The job at the last look.
    pub view: BatchView,
    /// The time to wait before the next look.
    pub pause: Duration,
    usual_pause: Duration,
}

impl JobFollower {
    /// Takes the first look. Later ones use the id, because a name or `last` may come to mean another job.
    pub async fn begin(client: &mut ApiClient, text: &str) -> Result<Self, ClientError> {
        Ok(Self { view: job_view(client, text).await?, pause: LOOK_MIN, usual_pause: LOOK_MIN })
    }

    /// Looks again, and chooses the next pause.
    pub async fn look(&mut self, client: &mut ApiClient) -> Result<(), ClientError> {
        let asked = Instant::now();
        let completed = self.view.completed;
        self.view = job_view(client, &self.view.batch_id).await?;

        self.usual_pause = (self.usual_pause + self.usual_pause / 32).min(LOOK_MAX);
        // The estimate says nothing while the last tasks hang.
        let to_end = if self.view.completed > completed { self.view.eta_seconds } else { None };
        let to_end = to_end.and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
        self.pause = to_end.unwrap_or(Duration::MAX).clamp(LOOK_LAST, self.usual_pause);
        // Counting a million tasks is work for every device.
        if self.view.total > BATCH_TASKS_SHOWN_MAX {
            self.pause = self.pause.max(asked.elapsed().min(LOOK_COUNTED_MAX) * LOOK_PAUSE_FACTOR);
        }
        Ok(())
    }

    const fn open(&self) -> usize {
        self.view.total - self.view.completed - self.view.failed - self.view.cancelled - self.view.forgotten
    }

    /// Whether no open task has a device.
    pub fn is_idle(&self) -> bool {
        self.view.by_status.get(WAITING).copied().unwrap_or(0) >= self.open()
    }

    /// Asks whether all open tasks lack a suitable device, or wait for tasks that do.
    pub async fn stall(&self, client: &mut ApiClient) -> Option<JobStall> {
        let mut stall = None;
        for task_id in open_tasks(client, &self.view.batch_id).await {
            let task = client.call(TASK.of(&task_id).query(&NOT_LIVE)).await.ok()?;
            match task.reason()? {
                Reason::NoEligibleDevice | Reason::NotEnoughReplicas => {
                    stall = stall.or(NoFitReason::of(&task).map(|why| JobStall { tasks: self.open(), task_id, why }));
                }
                Reason::WaitingDependency => {}
                _ => return None,
            }
        }
        stall
    }
}
