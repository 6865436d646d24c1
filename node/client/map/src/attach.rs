//! Continues a `map` in a later process, so that `attach` can write the results of commands that it has not sent.
//!
//! The process that sent the commands is gone, and each side knows only half of the job. The cluster has the tasks and
//! their results, but not the paths that the results belong to. The [job's file](crate::sent) on this device has those paths,
//! but no task ids for the detached commands: a large batch gets its tasks part by part, long after the submission. So
//! the file stores each command's place in the batch, and [`DetachedTasks`] looks the tasks up.
//!
//! For example, a user runs `rc-node map --name films gzip a b c`, and detaches while `gzip b` runs:
//!
//! | command | state at that time | entry in the job's file |
//! |---|---|---|
//! | `gzip a` | its result is written | none; the journal has it |
//! | `gzip b` | keeps running | the id of its task |
//! | `gzip c` | not sent yet, so it goes into the batch `map/ID` | place 0 |
//!
//! The last report of the job stays open as a *hold*, which keeps the cluster from purging both tasks. The next day,
//! `rc-node attach films` finds the job's [`last_run`], reads the two entries, and waits for each task and writes its
//! result as `map` would have. Then [`release_results`] cancels the hold, and the normal retention time begins.

use crate::client::ApiClient;
use crate::error::{CliError, ExitKind};
use crate::sent::{SentCommand, json};
use rc_node_client::follow::job_view;
use rc_node_model::api::RemoveRequest;
use rc_node_model::job::detached_batch_name;
use rc_node_model::map_job::MapJobView;
use rc_node_model::routes::{BATCH, BatchQuery, CANCEL, MAP_JOB, REMOVE_FILES};
use rc_scheduler::{BatchId, Status};
use std::collections::BTreeMap;
use std::time::Duration;

/// Pause between two looks at a job.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// Tasks of the detached commands that are looked up at once.
const PAGE_TASKS: usize = 500;

/// The run that has the open, failed and unwritten commands of a job: the last `retry --fresh`, or else the job itself.
pub async fn last_run(client: &mut ApiClient, job: &str) -> Result<MapJobView, CliError> {
    let mut run = client.call(MAP_JOB.of(job)).await?;
    // Ids begin with the time, so this rules out a circle.
    while let Some(next) = run.progress.mended_by.as_ref().filter(|next| **next > run.batch_id) {
        run = client.call(MAP_JOB.of(next)).await?;
    }
    Ok(run)
}

/// Whether the job has files that were neither done nor left to the cluster.
pub fn has_unsent_or_failed_files(MapJobView { progress, .. }: &MapJobView) -> bool {
    let followed = progress.commands.iter().filter(|listed| listed.error.is_none()).map(|listed| listed.files);
    let detached = progress.detached.iter().map(|detached| detached.files);
    progress.completed + followed.chain(detached).sum::<u32>() < progress.total
}

/// Removes the files of a job's detached commands from the cluster, which would otherwise keep them for a week.
pub async fn remove_detached_files(client: &mut ApiClient, job: BatchId) {
    let request = json(&RemoveRequest { ids: vec![detached_batch_name(job)] });
    // If this fails, the files expire.
    drop(client.call(REMOVE_FILES.call().body(request)).await);
}

/// Whether the cluster still holds the results of a job after `attach`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ResultHold {
    /// The normal retention time has begun.
    Released,
    /// Some results could not be written, and wait for another `attach`.
    Kept,
}

/// Cancels the hold of a job, unless more files may have `failed` on this device than in the cluster. The difference are
/// results that exist but are not written.
pub async fn release_results(client: &mut ApiClient, job: &MapJobView, failed: usize) -> Result<ResultHold, CliError> {
    if failed > 0 && job_view(client, &job.batch_id).await.is_ok_and(|view| failed > view.failed + view.cancelled) {
        return Ok(ResultHold::Kept);
    }

    match client.call(CANCEL.of(&job.task_id)).await.map_err(CliError::from) {
        Err(error) if error.exit != ExitKind::NotFound => Err(error),
        _ => Ok(ResultHold::Released),
    }
}

/// Finds the tasks of the detached commands.
pub struct DetachedTasks {
    client: ApiClient,
    batch: String,
    /// The id and the status of some tasks, by their places in the batch.
    page: BTreeMap<u32, (String, Option<Status>)>,
}

impl DetachedTasks {
    /// Creates the finder for the commands that this job has detached.
    pub fn new(client: ApiClient, job: BatchId) -> Self {
        Self { client, batch: detached_batch_name(job), page: BTreeMap::new() }
    }

    /// Fills in the task of a command. A command whose task the cluster has purged gets none.
    pub async fn with_task(&mut self, mut command: SentCommand) -> Result<SentCommand, CliError> {
        let Some(place) = command.place else { return Ok(command) };
        while !self.page.contains_key(&place) {
            let from = Some(place.saturating_sub(PAGE_TASKS as u32 / 2));
            let query = BatchQuery { tasks: Some("all".to_owned()), limit: Some(PAGE_TASKS), from };
            let view = match self
                .client
                .call_through_restart(BATCH.of(&self.batch).query(&query))
                .await
                .map_err(CliError::from)
            {
                Err(error) if error.exit == ExitKind::NotFound => return Ok(command),
                view => view?,
            };

            self.page = view.tasks.iter().map(|task| (task.index, (task.task_id.clone(), task.status()))).collect();
            if self.page.contains_key(&place) {
                break;
            } else if view.is_over() {
                command.is_cancelled = view.cancelled > 0;
                return Ok(command);
            }

            // Its part of a large batch is not submitted yet, or its devices are offline.
            tokio::time::sleep(LOOK_EVERY).await;
        }

        let (task, status) = self.page[&place].clone();
        command.task = Some(task);
        command.is_cancelled = status == Some(Status::Cancelled);
        Ok(command)
    }
}
