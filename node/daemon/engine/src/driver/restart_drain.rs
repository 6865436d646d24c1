//! Keeps new tasks away while a restart waits for the running ones. Unlike the owner's order to drain, this is not saved
//! and expires by itself, so an abandoned restart cannot leave the device without work.

use super::NodeHandle;
use super::state::Driver;
use rc_node_model::reports::DriverError;
use rc_scheduler::retention::AGENT_PERMISSION;
use rc_scheduler::service::is_replica;
use rc_scheduler::{Blocked, ExplanationRow, STOPPING, UnmetRequirement};
use std::time::Duration;

/// How long one request drains the device.
const DRAIN_TIME: Duration = Duration::from_secs(10);

impl NodeHandle {
    /// Accepts no new tasks for some seconds, and returns the number of tasks that a restart would interrupt.
    #[doc(hidden)]
    pub async fn drain_for_restart(&self) -> Result<usize, DriverError> {
        let node = self.clone();
        self.query(move |driver| begin(driver, node)).await
    }
}

/// Whether this obstacle ends with the device's restart.
pub(crate) fn is_restart(unmet: &UnmetRequirement) -> bool {
    matches!(unmet, UnmetRequirement::Blocked { by: Blocked::Draining, why } if why == STOPPING)
}

/// Whether a device will take the task when it has restarted. Such a task is queued, as it is behind a busy device.
pub(crate) fn fits_after_restart(rows: &[ExplanationRow]) -> bool {
    let passes = |unmet| is_restart(unmet) || matches!(unmet, &UnmetRequirement::Blocked { by: Blocked::Busy, .. });
    rows.iter().any(|row| row.unmet.iter().any(is_restart) && row.unmet.iter().all(passes))
}

fn begin(driver: &mut Driver, node: NodeHandle) -> usize {
    let view = driver.core.view();
    let specs = driver.attempts.tasks().filter_map(|task| view.spec(task));
    // Replicas never end.
    let awaited: Vec<_> = specs.filter(|spec| !is_replica(spec)).collect();
    let running = awaited.len();

    // An agent waits for tasks of its own, which no other device may be able to run.
    if awaited.iter().any(|spec| spec.required_permissions.contains(AGENT_PERMISSION)) {
        return running;
    }

    driver.shutdown.restart_drains += 1;
    if driver.shutdown.restart_drains == 1 {
        driver.update_capacity(driver.capacity.current().clone());
    }
    tokio::spawn(async move {
        tokio::time::sleep(DRAIN_TIME).await;
        node.query(expire).await
    });
    running
}

fn expire(driver: &mut Driver) {
    driver.shutdown.restart_drains -= 1;
    if driver.shutdown.restart_drains > 0 {
        return;
    }

    let mut capacity = driver.capacity.current().clone();
    if capacity.blocked_why.get(&Blocked::Draining).is_some_and(|why| why == STOPPING) {
        capacity.blocked.remove(&Blocked::Draining);
        capacity.blocked_why.remove(&Blocked::Draining);
        driver.update_capacity(capacity);
    }
}
