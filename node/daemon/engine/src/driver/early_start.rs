//! Starts a batch that its client waits for before its files are on a second disk (rule 31a). The submit is answered only
//! when that disk has all that is still needed, or when no task is left.

use super::handle::NodeHandle;
use rc_node_base::boxed;
use rc_node_store::blobs::{BlobRepository, OwedCopies};
use rc_scheduler::{BlobRef, DeviceId, TaskId};
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// Short blobs share a request up to this length. A batch with no more than that is copied before it starts.
pub(super) const PORTION_BYTES: u64 = 1 << 20;
/// Pause between two looks at the transfers and the tasks.
const LOOK_PAUSE: Duration = Duration::from_millis(100);
/// A copy waits at most this long for the transfers that commands wait for.
const YIELD_TIME_MAX: Duration = Duration::from_secs(4);

/// Cancels tasks whose client has gone before it was told their ids.
pub(super) struct UnansweredTasks(pub(super) NodeHandle, pub(super) Vec<TaskId>);

impl Drop for UnansweredTasks {
    fn drop(&mut self) {
        let node = self.0.detached();
        let tasks = std::mem::take(&mut self.1);
        boxed::spawn(async move {
            // A task may have ended.
            drop(futures_util::future::join_all(tasks.into_iter().rev().map(|task| node.cancel(task))).await);
        });
    }
}

impl NodeHandle {
    /// Returns when all these tasks have ended.
    pub(super) async fn all_ended(&self, tasks: &[TaskId]) {
        for task in tasks {
            if self.wait(*task).await.is_err() {
                return std::future::pending().await;
            }
        }
    }
}

/// Copies the inputs of open tasks and the results of ended ones to the first of `hosts` that takes them, bit by bit.
/// Returns the blobs that need a second disk by then; few of them lack it.
pub(super) async fn copy_beside_work(
    blobs: &BlobRepository,
    owed: OwedCopies<'_>,
    inputs: &[(TaskId, BlobRef)],
    hosts: &mut Vec<DeviceId>,
) -> Vec<BlobRef> {
    let is_needed =
        |(task, blob): &(Option<TaskId>, BlobRef)| task.is_none_or(|task| blobs.wants_for(task, &blob.hash));
    let length = |blob: &BlobRef| blobs.total_bytes(&blob.hash).unwrap_or(0);
    let own: BTreeSet<_> = inputs.iter().map(|(_, blob)| blob.hash).collect();
    let mut all: Vec<_> = inputs.iter().map(|(task, blob)| (Some(*task), *blob)).collect();
    // The tasks that start last come first.
    all.sort_by_cached_key(|(task, blob)| (length(blob).checked_ilog2(), std::cmp::Reverse(*task)));

    let mut next = 0;
    let mut copied = BTreeSet::new();
    while !hosts.is_empty() && next < all.len() {
        let link_is_free = until(|| {
            blobs
                .transfers()
                .iter()
                .all(|it| it.to.is_none() || !own.contains(&it.blob.hash) || copied.contains(&it.blob))
        });
        drop(timeout(YIELD_TIME_MAX, link_is_free).await);

        let first = next;
        let mut portion = Vec::new();
        let mut bytes = 0;
        while let Some(item) = all.get(next)
            && bytes < PORTION_BYTES
        {
            next += 1;
            if is_needed(item) && !copied.contains(&item.1) && !portion.contains(&item.1) {
                bytes += length(&item.1);
                portion.push(item.1);
            }
        }
        let copying = blobs.copying(&portion);
        tokio::select! {
            biased;
            () = until(|| !all[first..next].iter().any(is_needed)) => {}
            holders = blobs.replicate_among(&portion, 1, hosts.clone(), copying.time) => match holders.first() {
                Some(holder) => {
                    hosts.sort_by_key(|host| host != holder);
                    copied.extend(portion.iter().copied());
                }
                None => hosts.clear(),
            },
        }

        all.extend(owed.take_results().into_iter().map(|blob| (None, blob)));
        // Small results may come faster than round trips.
        if next >= inputs.len() && all[next..].iter().map(|(_, blob)| length(blob)).sum::<u64>() < PORTION_BYTES {
            break;
        }
    }

    // Before the table is closed: a task that ends in between has its results there.
    all.retain(is_needed);
    let needed: BTreeSet<_> = all.into_iter().map(|(_, blob)| blob).chain(owed.close()).collect();
    needed.into_iter().collect()
}

async fn until(holds: impl Fn() -> bool) {
    while !holds() {
        sleep(LOOK_PAUSE).await;
    }
}
