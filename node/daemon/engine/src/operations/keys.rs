//! Makes an idempotency key belong to one task on all connected devices.
//!
//! The scheduler knows only the keys of the records on its own device. Elsewhere it would accept another request with
//! the same key, and it would run the same request again if the task's replica set is offline. So the connected devices
//! are asked first. A task that they store is not submitted again, and its copies are the devices that have answered
//! with it. The scheduler could not count those: after a restart, it no longer knows who stores an ended task.

use super::ClusterOperations;
use crate::aliases::TasksOfKey;
use crate::handle::{NodeApi, NodeHandle};
use rc_node_driver::handle::pending::AcceptedTasks;
use rc_node_driver::submit::{DISKS_DEFAULT, reads_unnamed_blobs, stage};
use rc_node_model::reports::DriverError;
use rc_scheduler::{BatchId, BlobRef, CommandRefusal, DeviceId, NewTask, SpecError, TaskId};
use std::collections::BTreeSet;

/// A task of a request that the cluster already stores.
struct StoredTask {
    id: TaskId,
    devices: BTreeSet<DeviceId>,
}

impl<N: NodeApi> ClusterOperations<N> {
    /// Submits the tasks of a user's request; see [`submit_once`].
    pub(crate) async fn submit_once(
        &self,
        tasks: Vec<NewTask>,
        disks: Option<usize>,
        awaited: Option<BatchId>,
    ) -> Result<AcceptedTasks, DriverError> {
        match self.node().driver_handle() {
            Some(node) => submit_once(node, tasks, disks, awaited).await,
            None => self.node().submit(tasks, disks).await,
        }
    }
}

/// Submits the tasks that the cluster does not store yet, and answers about all. Refuses all if a key belongs to another
/// task. `awaited` is their batch if its client waits for the end.
pub(crate) async fn submit_once(
    node: &NodeHandle,
    tasks: Vec<NewTask>,
    disks: Option<usize>,
    awaited: Option<BatchId>,
) -> Result<AcceptedTasks, DriverError> {
    let keys = Vec::from_iter(tasks.iter().filter_map(|task| task.spec.idempotency_key.as_deref()));
    if !keys.is_empty() {
        let found = Box::pin(node.aliases().find_keys(node.driver(), &keys)).await?;
        if found.iter().any(|tasks| !tasks.is_empty()) {
            return Box::pin(submit_again(node, tasks, found, disks, awaited)).await;
        }
    }
    node.submit_unchecked(tasks, disks, awaited).await
}

/// Refuses a key that belongs to another task than `id`.
pub(crate) async fn check_key(node: &NodeHandle, key: &str, id: TaskId) -> Result<(), DriverError> {
    let found = node.aliases().find_keys(node.driver(), &[key]).await?.pop().unwrap_or_default();
    stored_task(node, key, Some(id), found).await.map(drop)
}

/// Whether the cluster stores the last of these tasks. Its id may depend on the tasks before it.
pub(crate) async fn is_last_stored(node: &NodeHandle, mut tasks: Vec<NewTask>) -> Result<bool, DriverError> {
    let Some(key) = tasks.last().and_then(|task| task.spec.idempotency_key.as_deref()) else { return Ok(false) };
    let found = node.aliases().find_keys(node.driver(), &[key]).await?.pop().unwrap_or_default();
    if found.is_empty() {
        return Ok(false);
    }

    stage(node.blobs(), &mut tasks).await?;
    Ok(keyed_ids(&tasks)?.pop().flatten().is_some_and(|id| found.contains_key(&id)))
}

/// Submits a request of which some key is in use. `found` has an entry for each task with a key.
async fn submit_again(
    node: &NodeHandle,
    tasks: Vec<NewTask>,
    found: Vec<TasksOfKey>,
    disks: Option<usize>,
    awaited: Option<BatchId>,
) -> Result<AcceptedTasks, DriverError> {
    // Staging turns long payloads into blobs and fills in the lengths of blobs, and the ids depend on both.
    let mut staged = tasks.clone();
    let (named, _pins) = stage(node.blobs(), &mut staged).await?;
    let ids = keyed_ids(&staged)?;

    let mut found = found.into_iter();
    let mut stored = Vec::with_capacity(tasks.len());
    for (task, id) in tasks.iter().zip(&ids) {
        stored.push(match &task.spec.idempotency_key {
            Some(key) => stored_task(node, key, *id, found.next().unwrap_or_default()).await?,
            None => None,
        });
    }

    // Only the scheduler can link a task to one whose id it has yet to choose.
    if tasks.iter().flat_map(|task| &task.after_new).any(|index| ids[*index as usize].is_none()) {
        return node.submit_unchecked(tasks, disks, awaited).await;
    }

    // The first request may have broken off before its copies were made. Submitting the tasks of this device again adds
    // nothing to their records, but copies their blobs and waits for further disks.
    let me = node.query(|driver| driver.core.view().me()).await?;
    let has_uncopied_inputs = tasks.iter().any(reads_unnamed_blobs);
    let has_blobs = has_uncopied_inputs || !named.is_empty();
    if has_blobs && stored.iter().flatten().all(|task| task.devices.contains(&me)) {
        confirm_copy(node, &stored, me).await?;
        return node.submit_unchecked(tasks, disks, awaited).await;
    }
    for task in &mut stored {
        task.take_if(|task| task.devices.iter().eq([&me]));
    }

    let rest = unstored(tasks, &stored, &ids);
    let accepted = if rest.is_empty() { None } else { Some(node.submit_unchecked(rest, disks, awaited).await?) };
    let mut answer = merge(&stored, accepted, me);

    if has_uncopied_inputs {
        answer.disks.truncate(1);
        answer.least = 1;
    } else if has_blobs {
        answer.disks = with_blobs(node, answer.disks, &named, disks.unwrap_or(DISKS_DEFAULT), me).await;
        answer.least = answer.disks.len().max(1);
    }
    Ok(answer)
}

/// The id that each task gets; `None` for a task without a key, and for one that waits for such a task.
fn keyed_ids(tasks: &[NewTask]) -> Result<Vec<Option<TaskId>>, DriverError> {
    let mut ids = Vec::with_capacity(tasks.len());
    for (index, task) in tasks.iter().enumerate() {
        let refusal = |error| DriverError::Refused(CommandRefusal::Spec { index, error });
        if let Some(later) = task.after_new.iter().find(|earlier| **earlier as usize >= index) {
            return Err(refusal(SpecError::NotEarlier(*later)));
        }
        ids.push(linked(task.clone(), &ids).keyed_id().map_err(refusal)?);
    }
    Ok(ids)
}

/// Names the dependencies within the request by their ids, if all of them have one.
fn linked(mut task: NewTask, ids: &[Option<TaskId>]) -> NewTask {
    if let Some(after) = task.after_new.iter().map(|index| ids[*index as usize]).collect::<Option<Vec<_>>>() {
        task.spec.after.extend(after);
        task.after_new.clear();
    }
    task
}

/// The task `id` among the tasks that were found for its key. Fails if the key belongs to another one.
async fn stored_task(
    node: &NodeHandle,
    key: &str,
    id: Option<TaskId>,
    mut found: TasksOfKey,
) -> Result<Option<StoredTask>, DriverError> {
    if let Some((id, devices)) = id.and_then(|id| found.remove_entry(&id)) {
        return Ok(Some(StoredTask { id, devices }));
    }

    for earlier in found.into_keys() {
        // A search for aliases also finds a key whose accents are encoded in another way.
        let has_key = match node.task(earlier).await {
            Ok(report) => report.spec.is_none_or(|spec| spec.idempotency_key.as_deref() == Some(key)),
            Err(DriverError::NotFound) => false,
            // The device that has just named the task no longer answers.
            Err(_) => true,
        };
        if has_key {
            return Err(DriverError::Refused(CommandRefusal::KeyConflict { earlier }));
        }
    }
    Ok(None)
}

/// Has another device that stores the tasks acknowledge them, so that the scheduler does not wait for a second disk.
async fn confirm_copy(node: &NodeHandle, stored: &[Option<StoredTask>], me: DeviceId) -> Result<(), DriverError> {
    let Some(device) = storing_all(stored).into_iter().find(|device| *device != me) else { return Ok(()) };
    let mut tasks = Vec::from_iter(stored.iter().flatten().map(|task| task.id));

    let confirmed = node.query(move |driver| {
        tasks.retain(|task| !driver.core.view().is_stored_by(*task, device));
        driver.share(&tasks, device);
    });
    confirmed.await
}

fn unstored(tasks: Vec<NewTask>, stored: &[Option<StoredTask>], ids: &[Option<TaskId>]) -> Vec<NewTask> {
    tasks.into_iter().zip(stored).filter(|(_, stored)| stored.is_none()).map(|(task, _)| linked(task, ids)).collect()
}

/// The devices that have all the stored tasks.
fn storing_all(stored: &[Option<StoredTask>]) -> Vec<DeviceId> {
    let Some(first) = stored.iter().flatten().next() else { return Vec::new() };
    let has_all = |device: &DeviceId| stored.iter().flatten().all(|task| task.devices.contains(device));
    first.devices.iter().copied().filter(has_all).collect()
}

/// One answer about the stored tasks and the rest, which was `accepted`.
fn merge(stored: &[Option<StoredTask>], accepted: Option<AcceptedTasks>, me: DeviceId) -> AcceptedTasks {
    let mut answer = accepted.unwrap_or_else(|| {
        let mut disks = storing_all(stored);
        disks.sort_by_key(|device| *device != me);
        AcceptedTasks { tasks: Vec::new(), disks, least: usize::MAX }
    });

    let mut accepted_ids = std::mem::take(&mut answer.tasks).into_iter();
    for task in stored {
        let Some(StoredTask { id, devices }) = task else {
            answer.tasks.extend(accepted_ids.next());
            continue;
        };
        answer.tasks.push(*id);
        answer.disks.retain(|device| devices.contains(device));
        answer.least = answer.least.min(devices.len());
    }
    answer
}

/// Copies the blobs to `wanted` of the devices that store the records, and returns the devices that then have both.
async fn with_blobs(
    node: &NodeHandle,
    devices: Vec<DeviceId>,
    named: &[BlobRef],
    wanted: usize,
    me: DeviceId,
) -> Vec<DeviceId> {
    let (mut complete, others): (Vec<_>, Vec<_>) = devices.into_iter().partition(|device| *device == me);
    let copying = node.blobs().copying(named);
    let copies = wanted.saturating_sub(complete.len());
    complete.extend(node.blobs().replicate_among(named, copies, others, copying.time).await);
    complete
}
