//! Submits the next part of a [large batch](crate::jobs::large) when less than one part of it is open. Every device that
//! stores the manifest watches the batch. The first in line acts at once, the others if nothing happens.

use super::parts::{LargeBatchManifest, stored_bytes, unpack};
use crate::handle::NodeApi;
use crate::handle::NodeHandle;
use crate::jobs::batch::state::is_open;
use crate::operations::ClusterOperations;
use crate::operations::accept::devices_up;
use crate::operations::concurrently::each;
use rc_node_base::blocking::compute;
use rc_node_model::api::InvalidRequest;
use rc_node_model::problem::ApiProblem;
use rc_node_model::reports::DriverError;
use rc_node_model::task::guest_mark::marked_guest;
use rc_scheduler::{BatchId, NewTask, Status, TaskId};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;

/// The pause between two looks at a batch doubles while nothing is to be done.
const PAUSE_MIN: Duration = Duration::from_millis(500);
const PAUSE_MAX: Duration = Duration::from_secs(30);
/// The least pause of a device that is not the first in line, for each one before it.
const TURN: Duration = Duration::from_secs(5);
/// The scheduler gets a part in lots of this many bytes, so that an old phone keeps up its heartbeats.
const LOT_BYTES: usize = 256 * 1024;
/// How often a lot is submitted while it reaches no second disk; each submit waits for two seconds.
const TRIES_MAX: usize = 30;

/// State of a batch that this device watches.
struct WatchedBatch {
    due: Instant,
    pause: Duration,
    /// The parts whose tasks had all ended.
    ended: BTreeSet<u16>,
    /// The part that was due at the last look, and how many of its tasks existed.
    seen: Option<(u16, usize)>,
}

/// Submits the parts of the large batches that this device stores, until the node stops.
pub(crate) async fn run_large_batches(cluster: ClusterOperations<NodeHandle>) {
    let mut watched = BTreeMap::new();
    while let Ok(here) = cluster.node().large_batches().await {
        let now = Instant::now();
        watched.retain(|task, _| here.stored.iter().any(|(report, _)| report.id == *task));
        for (report, turn) in &here.stored {
            let new = || WatchedBatch { due: now + PAUSE_MIN, pause: PAUSE_MIN, ended: [].into(), seen: None };
            let batch = watched.entry(report.id).or_insert_with(new);
            if batch.due > now {
                continue;
            }

            batch.pause = (2 * batch.pause).min(PAUSE_MAX);
            if let Some(manifest) = LargeBatchManifest::of(report)
                && here.is_synced
                && let Err(problem) = batch.attend(&cluster, report.id, &manifest, *turn == 0).await
            {
                tracing::warn!(batch = %manifest.batch, error = %problem.detail, "cannot submit more tasks now");
            }

            batch.due = Instant::now() + batch.pause.max(TURN * (*turn).min(3) as u32);
        }

        // Another batch may arrive meanwhile.
        let due = watched.values().map(|batch| batch.due).fold(now + TURN, Instant::min);
        tokio::time::sleep_until(due).await;
    }
}

impl WatchedBatch {
    /// Submits the next part if it is due. After the last one has ended, removes `kept_as`, the task with the manifest.
    async fn attend<N: NodeApi>(
        &mut self,
        cluster: &ClusterOperations<N>,
        kept_as: TaskId,
        manifest: &LargeBatchManifest,
        is_first_in_line: bool,
    ) -> Result<(), ApiProblem> {
        let (system_tasks, silent) = cluster.node().batch(manifest.batch, Status::ALL.to_vec()).await?;
        let system_task =
            |number: u16| system_tasks.tasks.iter().find(|(at, _)| *at == u32::from(number)).map(|(_, id)| *id);
        let status = |number: u16| system_tasks.statuses.get(usize::from(number)).copied().flatten();
        let Some(first) = system_task(0) else { return Ok(()) };
        if !is_open(status(0)) {
            cluster.node().cancel(kept_as).await?;
            return Ok(());
        }

        let parts = manifest.parts.len() as u16;
        let next = (1..=parts).find(|number| is_open(status(*number))).unwrap_or(parts + 1);
        let before = statuses(cluster, manifest.batch.with_part(next - 1)).await;
        if status(next - 1).is_none() && before.is_empty() && !silent.is_empty() {
            // Offline devices may store the previous part, still unsubmitted.
            return Ok(());
        }

        let mut open = 0.0;
        for number in (1..next).filter(|number| !self.ended.contains(number)).collect::<Vec<_>>() {
            let part = if number + 1 == next {
                before.clone()
            } else {
                statuses(cluster, manifest.batch.with_part(number)).await
            };
            match part.iter().filter(|status| is_open(**status)).count() {
                0 => _ = self.ended.insert(number),
                count => open += count as f64 / part.len() as f64,
            }
        }

        match system_task(next) {
            Some(system_task) if open < 1.0 => {
                let part = manifest.batch.with_part(next);
                let seen = (next, statuses(cluster, part).await.iter().flatten().count());
                self.pause = PAUSE_MIN;
                // Otherwise another device may be at work on it.
                if self.seen.replace(seen) == Some(seen) || (is_first_in_line && seen.1 == 0) {
                    submit_part(cluster, first, system_task, part, None).await?;
                }
            }
            None if next > parts && open == 0.0 => {
                each([first, kept_as].into_iter(), |task| cluster.node().cancel(task)).await;
            }
            _ => {}
        }
        Ok(())
    }
}

/// The statuses of a part's tasks; empty if no device that answers has any.
async fn statuses<N: NodeApi>(cluster: &ClusterOperations<N>, part: BatchId) -> Vec<Option<Status>> {
    cluster.node().batch(part, Vec::new()).await.map(|(found, _)| found.statuses).unwrap_or_default()
}

/// Submits the tasks of a part that do not exist yet, and removes `system_task`, the task that stores them. Stops if
/// the batch, whose first task is `manifest`, is cancelled.
pub(super) async fn submit_part<N: NodeApi>(
    cluster: &ClusterOperations<N>,
    manifest: TaskId,
    system_task: TaskId,
    part: BatchId,
    disks: Option<usize>,
) -> Result<(), ApiProblem> {
    let damaged = || InvalidRequest::new("batch", format!("cannot be read from task {system_task}"));
    let blob = cluster
        .node()
        .task(system_task)
        .await?
        .spec
        .and_then(|spec| spec.blobs.first().copied())
        .ok_or_else(damaged)?;
    let packed = cluster.node().blobs().ok_or_else(damaged)?.load(blob, blob.bytes).await?;
    let mut tasks = compute(usize::MAX, || unpack(&packed)).ok_or_else(damaged)?;
    if let Some(guest) = cluster.guest_of(Some(system_task)).await? {
        crate::operations::guests::refuse_caches(&tasks)?;
        // Adding the mark would change the ids that later tasks wait for.
        let is_marked = tasks.iter().all(|task| marked_guest(&task.spec) == Some(guest));
        if !is_marked && !cluster.is_of_guest(None).await? {
            return Err(InvalidRequest::new("batch", "waits for its guest, which is older than 0.5.0").into());
        }
    }

    let known = statuses(cluster, part).await;
    tasks
        .retain(|task| task.spec.batch.is_none_or(|place| known.get(place.index as usize).is_none_or(Option::is_none)));
    let mut tasks = tasks.into_iter().peekable();
    while tasks.peek().is_some() {
        let mut lot = Vec::new();
        let mut bytes = 0;
        while let Some(task) = tasks.next_if(|_| bytes < LOT_BYTES) {
            bytes += stored_bytes(&task);
            lot.push(task);
        }
        let submitted = submit_lot(cluster, lot, disks).await?;
        if !is_open(Some(cluster.node().task(manifest).await?.status)) {
            each(submitted.into_iter().rev(), |task| cluster.node().cancel(task)).await;
            return Ok(());
        }
    }
    cluster.node().cancel(system_task).await?;
    Ok(())
}

/// Submits tasks, and waits until they are as safe as their part was.
async fn submit_lot<N: NodeApi>(
    cluster: &ClusterOperations<N>,
    lot: Vec<NewTask>,
    disks: Option<usize>,
) -> Result<Vec<TaskId>, DriverError> {
    let mut accepted = cluster.node().submit(lot.clone(), disks).await?;
    for _ in 1..TRIES_MAX {
        if disks == Some(1) || devices_up(cluster, accepted.least).await.is_none_or(|online| online <= 1) {
            break;
        }
        accepted = cluster.node().submit(lot.clone(), disks).await?;
    }
    Ok(accepted.tasks)
}
