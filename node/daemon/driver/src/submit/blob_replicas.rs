//! Puts a task's record and its blobs on the same devices: the blobs go to a device that is likely to stay, among those
//! to the one that already has most of their bytes, and the record follows (rules 14b, 31a).

use crate::event_loop::state::Driver;
use crate::handle::DriverHandle;
use rc_scheduler::{BlobRef, DeviceId, Liveness, SchedulerView, TaskId, TaskSpec, TimeSpan};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Time limit for a device to store one more record. It is as long as the scheduler waits for a disk.
const STORE_TIME_MAX: Duration = Duration::from_secs(2);
/// Pause between two checks of the records that a device has stored. It doubles up to [`PAUSE_MAX`].
const PAUSE_FIRST: Duration = Duration::from_millis(1);
const PAUSE_MAX: Duration = Duration::from_millis(64);

/// A device that has come back within this time may soon be gone again.
const SETTLED_AFTER: TimeSpan = TimeSpan::from_secs(600);

/// The signs that a device may go offline, the gravest first. Devices with a smaller value get replicas of files first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct DepartureRisk {
    is_off_mains: bool,
    has_battery: bool,
    was_just_offline: bool,
}

impl DepartureRisk {
    /// The risk of another device.
    pub fn of(view: SchedulerView<'_>, device: DeviceId) -> Self {
        let capacity = view.device(device).map(|record| &record.capacity);
        Self {
            is_off_mains: !capacity.is_some_and(|capacity| capacity.mains),
            has_battery: capacity.is_some_and(|capacity| capacity.battery_ppm.is_some()),
            was_just_offline: view.has_returned_within(device, SETTLED_AFTER),
        }
    }

    /// The risks of all other devices.
    pub fn of_all(view: SchedulerView<'_>) -> BTreeMap<DeviceId, Self> {
        view.peers().map(|peer| (peer.device, Self::of(view, peer.device))).collect()
    }
}

/// The other devices that are online and store replicas, by their [`DepartureRisk`]. If a task is given, the devices likely
/// to run it come first among equals, because they need its blobs anyway.
pub fn replica_hosts(view: SchedulerView<'_>, task: Option<&TaskSpec>) -> Vec<DeviceId> {
    let mut hosts: BTreeSet<_> = view.members().replica_hosts().collect();
    let mut online = Vec::new();
    for peer in view.peers() {
        if peer.liveness == Liveness::Online && hosts.remove(&peer.device) {
            online.push(peer.device);
        }
    }

    if let Some(spec) = task
        && online.len() > 1
    {
        let rows = view.plan(spec).rows;
        online.sort_by_cached_key(|device| rows.iter().position(|row| row.device == *device).unwrap_or(usize::MAX));
    }
    online.sort_by_cached_key(|device| DepartureRisk::of(view, *device));
    online
}

/// The devices that have left the cluster or were revoked.
pub fn departed(view: SchedulerView<'_>) -> BTreeSet<DeviceId> {
    view.members().iter().map(|member| member.device).filter(|device| view.members().has_left(*device)).collect()
}

impl Driver {
    /// Sends records to a device that has their blobs.
    pub fn share(&mut self, tasks: &[TaskId], device: DeviceId) {
        self.core.share(tasks, device);
        self.drain();
    }
}

impl DriverHandle {
    /// Sends records to the `holders` of copies of their blobs, and returns the devices that then have both. A holder
    /// that has dropped a blob meanwhile gets `time` to fetch it again.
    pub async fn share_records(
        &self,
        tasks: &[TaskId],
        blobs: &[BlobRef],
        holders: &BTreeSet<DeviceId>,
        time: Duration,
    ) -> Vec<DeviceId> {
        let share = |holder| async move {
            self.share_with(tasks.to_vec(), holder).await?;
            self.blobs().confirm_copies(blobs, holder, time).await.then_some(holder)
        };
        futures_util::future::join_all(holders.iter().copied().map(share)).await.into_iter().flatten().collect()
    }

    /// Sends records to a device, and waits until it has stored them. Returns `None` if the device makes no progress.
    async fn share_with(&self, mut unstored: Vec<TaskId>, device: DeviceId) -> Option<()> {
        let mut pause = PAUSE_FIRST;
        let mut deadline = Instant::now() + STORE_TIME_MAX;
        let mut is_sent = false;

        loop {
            let count_before = unstored.len();
            unstored = self
                .query(move |driver| {
                    let view = driver.core.view();
                    unstored.retain(|task| view.keeps(*task) && !view.is_stored_by(*task, device));
                    if !is_sent && !unstored.is_empty() {
                        driver.share(&unstored, device);
                    }
                    unstored
                })
                .await
                .ok()?;
            is_sent = true;

            if unstored.is_empty() {
                return Some(());
            } else if unstored.len() < count_before {
                deadline = Instant::now() + STORE_TIME_MAX;
            } else if Instant::now() >= deadline {
                return None;
            }

            sleep(pause).await;
            pause = (pause * 2).min(PAUSE_MAX);
        }
    }
}
