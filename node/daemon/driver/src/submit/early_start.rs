//! Starts a batch before its files are on a second disk, if its client waits for it (rule 31a). The submit is answered
//! only when the second disk has every blob that is still needed, or when all tasks have ended.

use crate::handle::DriverHandle;
use rc_node_base::boxed;
use rc_node_store::blobs::{BlobRepository, OwedCopies};
use rc_scheduler::{BlobHash, BlobRef, DeviceId, TaskId};
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// Small blobs share one request up to this size. A batch whose blobs are no larger in total is copied before it
/// starts.
pub(crate) const PORTION_BYTES: u64 = 1 << 20;
/// Pause between two checks of the transfers and the tasks.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// A copy gives priority to the transfers that commands wait for, but at most for this long.
const YIELD_TIME_MAX: Duration = Duration::from_secs(4);

/// A guard that cancels its tasks when it is dropped. The submit empties the list when it answers, so tasks are only
/// cancelled if their client has disconnected before it was told their ids.
pub(crate) struct UnansweredTasks(pub(crate) DriverHandle, pub(crate) Vec<TaskId>);

impl Drop for UnansweredTasks {
    fn drop(&mut self) {
        let node = self.0.detached();
        let tasks = std::mem::take(&mut self.1);
        boxed::spawn(async move {
            // An error may only mean that a task has already ended.
            drop(futures_util::future::join_all(tasks.into_iter().rev().map(|task| node.cancel(task))).await);
        });
    }
}

impl DriverHandle {
    /// Returns when all these tasks have ended. Never returns if the end of one of them cannot be found out.
    pub(crate) async fn all_ended(&self, tasks: &[TaskId]) {
        for task in tasks {
            if self.wait(*task).await.is_err() {
                return std::future::pending().await;
            }
        }
    }
}

/// A blob that may need a copy on a second disk.
struct CopyCandidate {
    /// The task that reads the blob; `None` for a result.
    reader: Option<TaskId>,
    blob: BlobRef,
}

impl CopyCandidate {
    /// A result always needs a copy, and an input only while its task wants it.
    fn is_needed(&self, blobs: &BlobRepository) -> bool {
        self.reader.is_none_or(|task| blobs.wants_for(task, &self.blob.hash))
    }

    fn total_bytes(&self, blobs: &BlobRepository) -> u64 {
        blobs.total_bytes(&self.blob.hash).unwrap_or(0)
    }
}

/// Copies the inputs of open tasks and the results of ended tasks, a portion at a time, to the first of `hosts` that
/// takes them. The tasks run meanwhile, and those that end on this device add their results to `owed`.
///
/// Returns all blobs that need a second disk at the end; most of them have been copied by then. Moves the host that took
/// the last portion to the front of `hosts`, and empties `hosts` if none took it.
pub(crate) async fn copy_beside_work(
    blobs: &BlobRepository,
    owed: OwedCopies<'_>,
    inputs: &[(TaskId, BlobRef)],
    hosts: &mut Vec<DeviceId>,
) -> Vec<BlobRef> {
    let input_hashes: BTreeSet<_> = inputs.iter().map(|(_, blob)| blob.hash).collect();
    let mut queue: Vec<_> = inputs.iter().map(|&(task, blob)| CopyCandidate { reader: Some(task), blob }).collect();
    // Small blobs come first. Among blobs of similar size, the inputs of the tasks that start last come first.
    queue.sort_by_cached_key(|item| (item.total_bytes(blobs).checked_ilog2(), Reverse(item.reader)));

    let mut next = 0;
    let mut copied = BTreeSet::new();
    while !hosts.is_empty() && next < queue.len() {
        let link_is_free = until(|| !is_sending_uncopied_input(blobs, &input_hashes, &copied));
        drop(timeout(YIELD_TIME_MAX, link_is_free).await);

        let (portion, covered) = next_portion(blobs, &queue[next..], &copied);
        next += covered.len();
        let copying = blobs.copying(&portion);
        tokio::select! {
            biased;
            // The copy is abandoned when no task needs this portion any more.
            () = until(|| !covered.iter().any(|item| item.is_needed(blobs))) => {}
            holders = blobs.replicate_among(&portion, 1, hosts.clone(), copying.time) => match holders.first() {
                Some(holder) => {
                    hosts.sort_by_key(|host| host != holder);
                    copied.extend(portion.iter().copied());
                }
                None => hosts.clear(),
            },
        }

        queue.extend(owed.take_results().into_iter().map(|blob| CopyCandidate { reader: None, blob }));
        // Small results may arrive faster than they are copied, so the queue may never become empty. The loop ends when
        // the inputs, which are at the front of the queue, are done, and less than one portion of results is left.
        let are_inputs_done = next >= inputs.len();
        let bytes_left = || queue[next..].iter().map(|item| item.total_bytes(blobs)).sum::<u64>();
        if are_inputs_done && bytes_left() < PORTION_BYTES {
            break;
        }
    }

    // The order matters: drop the inputs of ended tasks first, and close `owed` afterwards. A task that ends between the
    // two steps can then still add its results to `owed`.
    queue.retain(|item| item.is_needed(blobs));
    let needed: BTreeSet<_> = queue.into_iter().map(|item| item.blob).chain(owed.close()).collect();
    needed.into_iter().collect()
}

/// Whether this device is sending an input that has no copy yet to another device.
fn is_sending_uncopied_input(blobs: &BlobRepository, inputs: &BTreeSet<BlobHash>, copied: &BTreeSet<BlobRef>) -> bool {
    blobs.transfers().iter().any(|transfer| {
        transfer.to.is_some() && inputs.contains(&transfer.blob.hash) && !copied.contains(&transfer.blob)
    })
}

/// Chooses the blobs for one request from the front of `queue`. Also returns the part of the queue that they cover.
fn next_portion<'a>(
    blobs: &BlobRepository,
    queue: &'a [CopyCandidate],
    copied: &BTreeSet<BlobRef>,
) -> (Vec<BlobRef>, &'a [CopyCandidate]) {
    let mut portion = Vec::new();
    let mut bytes = 0;
    let mut covered = 0;
    while let Some(item) = queue.get(covered)
        && bytes < PORTION_BYTES
    {
        covered += 1;
        if item.is_needed(blobs) && !copied.contains(&item.blob) && !portion.contains(&item.blob) {
            bytes += item.total_bytes(blobs);
            portion.push(item.blob);
        }
    }
    (portion, &queue[..covered])
}

async fn until(condition: impl Fn() -> bool) {
    while !condition() {
        sleep(POLL_INTERVAL).await;
    }
}
