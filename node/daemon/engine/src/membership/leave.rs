//! Ends memberships: this device leaves the cluster, or a device that is gone for good is removed.
//!
//! To leave, this device accepts no more work, waits for what it runs, and hands its records over to the others. The
//! files of its membership are removed after the node has stopped (`identity::leave`).

use crate::handle::NodeHandle;
use crate::services::driver::immovable_replicas;
use futures_util::stream::{self, StreamExt};
use rc_node_driver::event_loop::state::Driver;
use rc_node_driver::submit::blob_replicas::{DepartureRisk, departed, replica_hosts};
use rc_node_driver::tasks::task_blobs::unnamed_inputs;
use rc_node_model::reports::{DriverError, LeaveProgress};
use rc_node_store::blobs::BlobHandover;
use rc_scheduler::{DeviceId, Liveness, PeerSnapshot, SchedulerView};
use std::time::Duration;
use tokio::time::Instant;

/// Time for copying large data within one request; the next request continues.
const BLOBS_TIME_MAX: Duration = Duration::from_secs(20);
/// Blobs that are handed over at once, so that short ones do not each cost several round trips.
const HANDOVERS_AHEAD: usize = 8;

impl NodeHandle {
    /// Removes a device that is gone for good from the members. If it returns, it works for the cluster as long as it
    /// is online, but stores nothing for others.
    pub async fn forget(&self, device: DeviceId) -> Result<(), DriverError> {
        self.query(move |driver| driver.remove_member(device)).await
    }

    /// Prepares this device for leaving the cluster, and reports what is still missing; to be repeated until nothing
    /// is. Nothing happens if no other device is online to take over, unless `force` is set.
    #[doc(hidden)]
    pub async fn leave(&self, force: bool) -> Result<LeaveProgress, DriverError> {
        let own_volumes = async || if force { Vec::new() } else { self.volumes().only_here(&self.volume_host()).await };
        let has_obstacle = own_volumes().await.iter().any(|(_, may_pass_on)| !may_pass_on);
        let mut leaving = self.query(move |driver| advance_leaving(driver, force, has_obstacle)).await?;

        // One may have arrived meanwhile.
        let volumes = own_volumes().await;
        if leaving.has_begun && leaving.running == 0 && leaving.tasks_only_here == 0 && !force {
            leaving.blobs_only_here = self.hand_over_blobs().await?;
        }
        leaving.blobs_only_here += volumes.len();
        if let Some((name, _)) = volumes.iter().find(|(_, may_pass_on)| !may_pass_on) {
            leaving.refused = Some(format!("no online device can take the volume {name}"));
        }
        if leaving.has_begun && (force || leaving.is_ready()) {
            match self.registrar().leave().await {
                // From now on, nobody waits for this device.
                Ok(()) => self.forget(leaving.id).await?,
                Err(error) if force => tracing::warn!(%error, "the other devices were not told"),
                Err(error) => leaving.refused = Some(error.to_string()),
            }
        }
        Ok(leaving)
    }

    /// Gives the blobs that tasks need from this disk to as many other devices as keep them in a healthy cluster.
    /// Returns the number of those that no other device keeps yet.
    async fn hand_over_blobs(&self) -> Result<usize, DriverError> {
        let look = self.query(|driver| {
            let view = driver.core.view();
            (replica_hosts(view, None), DepartureRisk::of_all(view), unnamed_inputs(view), departed(view))
        });
        let (hosts, risks, unnamed, gone) = look.await?;
        let mut handovers = self.blobs().handovers(&hosts, unnamed).await;
        for handover in &mut handovers {
            handover.candidates.sort_by_key(|host| risks.get(host));
        }
        let deadline = Instant::now() + BLOBS_TIME_MAX;

        let hand_over = |handover: BlobHandover| async move {
            let mut is_only_here = handover.is_only_here;
            if Instant::now() < deadline {
                let blobs = self.blobs();
                let blob = [handover.blob];
                let copying = blobs.copying(&blob);
                let holders = blobs.replicate_among(&blob, handover.copies, handover.candidates, copying.time).await;
                let keepers = self.driver().share_records(&handover.tasks, &blob, &holders, copying.time).await;
                is_only_here &= keepers.is_empty();
            }
            usize::from(is_only_here)
        };

        let left = stream::iter(handovers).map(hand_over).buffer_unordered(HANDOVERS_AHEAD);
        let mut left: usize = left.collect::<Vec<_>>().await.into_iter().sum();
        // These are on one disk, and go to the device whose user will ask for them, unless that is gone for good.
        for (blob, reader) in self.blobs().unfetched_results().into_iter().filter(|(_, reader)| !gone.contains(reader))
        {
            let within = deadline.saturating_duration_since(Instant::now());
            left +=
                usize::from(within.is_zero() || self.blobs().replicate_to(&[blob], &[reader], within).await.is_empty());
        }
        Ok(left)
    }
}

/// Begins or continues to leave the cluster. The device first takes no new tasks, and stops storing records for others
/// once its running tasks have ended, or at once with `force`.
///
/// Without `force`, leaving does not begin if the caller has found an obstacle, or if no online device can take the
/// tasks that only this device stores.
fn advance_leaving(driver: &mut Driver, force: bool, has_obstacle: bool) -> LeaveProgress {
    let view = driver.core.view();
    let me = view.me();
    let others = view.members().present().filter(|device| *device != me).count();
    let online = view.peers().filter(|peer| can_take_over_records(view, peer)).count();
    let tasks_only_here = view.only_here();

    let can_begin = force || (!has_obstacle && (online > 0 || tasks_only_here == 0));
    if !driver.membership.is_leaving() && can_begin {
        driver.membership.begin_leaving();
        // `update_capacity` now finds the device leaving, and blocks all new work.
        driver.update_capacity(driver.capacity.current().clone());
    }

    let own = driver.core.view().own();
    // A service's replica that no other device could run ends only with the node, so it is not waited for.
    let running = ((own.active_tasks + own.queued_tasks) as usize).saturating_sub(immovable_replicas(driver));
    if driver.membership.is_leaving() && (running == 0 || force) {
        driver.store_for_others(false);
    }

    LeaveProgress {
        id: me,
        has_begun: driver.membership.is_leaving(),
        others,
        online,
        running,
        // Counted again, because the steps above may have changed the number. A record that is on disk but not in
        // memory counts as stored nowhere else until the other devices have been asked about it.
        tasks_only_here: driver.core.view().only_here(),
        blobs_only_here: 0,
        refused: None,
    }
}

/// Whether a peer is online and stores records for others. A device that was removed and came back does not.
fn can_take_over_records(view: SchedulerView<'_>, peer: &PeerSnapshot<'_>) -> bool {
    peer.liveness == Liveness::Online && view.members().replica_hosts().any(|device| device == peer.device)
}
