//! Puts a task's record and its blobs on the same devices: the blobs go to a device that lacks little of them, and the
//! record follows (rules 14b, 31a).

use super::handle::NodeHandle;
use super::state::Driver;
use rc_scheduler::{DeviceId, Liveness, SchedulerView, TaskId, TaskSpec};
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Time for a device to store one more record: as long as the scheduler waits for a disk.
const STORE_TIME_MAX: Duration = Duration::from_secs(2);
/// Pause between two looks at what it has stored; it doubles.
const PAUSE_FIRST: Duration = Duration::from_millis(1);
const PAUSE_MAX: Duration = Duration::from_millis(64);

/// The other devices that are online and store tasks of others. With a task, those likely to run it come first,
/// because they need its blobs anyway.
pub(crate) fn replica_hosts(view: SchedulerView<'_>, task: Option<&TaskSpec>) -> Vec<DeviceId> {
    let mut hosts: BTreeSet<_> = view.members().replica_hosts().collect();
    let online = view.peers().filter(|peer| peer.liveness == Liveness::Online && hosts.remove(&peer.device));
    let mut online: Vec<_> = online.map(|peer| peer.device).collect();
    if let Some(spec) = task
        && online.len() > 1
    {
        let rows = view.plan(spec).rows;
        online.sort_by_cached_key(|device| rows.iter().position(|row| row.device == *device).unwrap_or(usize::MAX));
    }
    online
}

/// The devices that have left the cluster or were revoked.
pub(crate) fn departed(view: SchedulerView<'_>) -> BTreeSet<DeviceId> {
    view.members().iter().map(|member| member.device).filter(|device| view.members().has_left(*device)).collect()
}

impl Driver {
    /// Sends records to a device that has their blobs.
    pub(crate) fn share(&mut self, tasks: &[TaskId], device: DeviceId) {
        self.core.share(tasks, device);
        self.drain();
    }
}

impl NodeHandle {
    /// Sends records to devices, and returns those that have stored all of them.
    pub(crate) async fn share_records(&self, tasks: &[TaskId], devices: &BTreeSet<DeviceId>) -> Vec<DeviceId> {
        let share = |device| async move { self.share_with(tasks.to_vec(), device).await.map(|()| device) };
        futures_util::future::join_all(devices.iter().copied().map(share)).await.into_iter().flatten().collect()
    }

    /// Waits as long as the device makes progress.
    async fn share_with(&self, mut left: Vec<TaskId>, device: DeviceId) -> Option<()> {
        let mut pause = PAUSE_FIRST;
        let mut deadline = Instant::now() + STORE_TIME_MAX;
        let mut is_sent = false;
        loop {
            let before = left.len();
            let look = move |driver: &mut Driver| {
                let view = driver.core.view();
                left.retain(|task| view.keeps(*task) && !view.is_stored_by(*task, device));
                if !is_sent && !left.is_empty() {
                    driver.share(&left, device);
                }
                left
            };

            left = self.query(look).await.ok()?;
            is_sent = true;
            if left.is_empty() {
                return Some(());
            } else if left.len() < before {
                deadline = Instant::now() + STORE_TIME_MAX;
            } else if Instant::now() >= deadline {
                return None;
            }

            sleep(pause).await;
            pause = (pause * 2).min(PAUSE_MAX);
        }
    }
}
