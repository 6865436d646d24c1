//! Ends memberships: this device leaves the cluster, or a device that is gone for good is removed.
//!
//! To leave, this device accepts no more work, waits for what it runs, and hands its records over to the others. The
//! files of its membership are removed after the node has stopped (`identity::leave`).

use super::handle::NodeHandle;
use rc_node_model::reports::{DriverError, LeaveProgress};
use rc_scheduler::DeviceId;
use std::time::Duration;
use tokio::time::Instant;

/// Time for copying large data within one request; the next request continues.
const BLOBS_TIME_MAX: Duration = Duration::from_secs(20);

impl NodeHandle {
    /// Removes a device that is gone for good from the members. If it returns, it works for the cluster as long as it
    /// is online, but stores nothing for others.
    pub async fn forget(&self, device: DeviceId) -> Result<(), DriverError> {
        self.query(move |driver| driver.remove_member(device)).await
    }

    /// Prepares this device for leaving the cluster, and reports what is still missing; to be repeated until nothing
    /// is. Nothing happens if no other device is online to take over, unless `force` is set.
    pub async fn leave(&self, force: bool) -> Result<LeaveProgress, DriverError> {
        let mut leaving = self.query(move |driver| driver.leave(force)).await?;
        if leaving.has_begun && leaving.running == 0 && leaving.tasks_only_here == 0 && !force {
            leaving.blobs_only_here = self.hand_over_blobs().await;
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

    /// Copies the blobs that tasks name to another device each; most are there already. Returns the number of the rest.
    async fn hand_over_blobs(&self) -> usize {
        let deadline = Instant::now() + BLOBS_TIME_MAX;
        let named: Vec<_> = self.blobs().list(usize::MAX).into_iter().filter(|row| row.tasks > 0).collect();
        let mut left = named.len();
        for row in named {
            let within = deadline.saturating_duration_since(Instant::now());
            if within.is_zero() {
                break;
            }
            left -= usize::from(!self.blobs().replicate(&[row.blob], 1, &[], within).await.is_empty());
        }
        left
    }
}
