//! Keeps guests away from volumes, and from the caches and folders of members. A guest is a device of a certified cluster
//! that is neither a full member nor a worker; those two roles are *trusted*.
//!
//! A device normally recognises a guest's task by the device that accepted it. That is not enough for a guest's
//! schedule, service or large batch, because a member accepts their tasks.

use super::ClusterOperations;
use crate::handle::NodeApi;
use crate::handle::NodeHandle;
use rc_node_driver::tasks::guests::is_open_to_guest;
use rc_node_model::api::InvalidRequest;
use rc_node_model::capabilities::{BESIDE_CAPABILITY, CACHE_CAPABILITY, SNAPSHOT_CAPABILITY};
use rc_node_model::problem::ApiProblem;
use rc_scheduler::volume::VOLUME_PREFIX;
use rc_scheduler::{DeviceId, NewTask, TaskId};

impl<N: NodeApi> ClusterOperations<N> {
    /// Whether the author of a request is a guest. See [`Self::guest_of`].
    pub(crate) async fn is_of_guest(&self, stored_as: Option<TaskId>) -> Result<bool, ApiProblem> {
        Ok(self.guest_of(stored_as).await?.is_some())
    }

    /// Returns the author of a request if it is a guest. The author is:
    /// - for `Some`, the device that accepted the task `stored_as`, which stores a schedule, a service or a large batch;
    /// - for `None`, this device.
    pub(crate) async fn guest_of(&self, stored_as: Option<TaskId>) -> Result<Option<DeviceId>, ApiProblem> {
        let Some(node) = self.node().driver_handle() else { return Ok(None) };
        let is_certified = !node.registrar().roles().is_empty();
        if !is_certified {
            return Ok(None);
        }

        let author = match stored_as {
            // An unknown acceptor becomes the default id. That has no role, so it counts as a guest and is not trusted.
            Some(task) => node.task(task).await?.acceptor.unwrap_or_default(),
            None => node.software().me(),
        };
        let is_trusted = trust(node);
        Ok(if is_trusted(author) { None } else { Some(author) })
    }
}

/// Returns a test for trusted devices. Only they may supply software, for example, because locks and packs decide what the
/// tasks of others run.
pub(crate) fn trust(node: &NodeHandle) -> impl Fn(DeviceId) -> bool + use<> {
    let is_guest = node.registrar().guest_test();
    move |device| is_guest.as_ref().is_none_or(|is_guest| !is_guest(device))
}

/// Checks the tasks of a guest's schedule or large batch. Refuses them if they use a cache, a volume or a snapshot, or run
/// `beside` the replica of a service.
pub(crate) fn refuse_caches(tasks: &[NewTask]) -> Result<(), InvalidRequest> {
    let refused = [
        ("payload.cache", CACHE_CAPABILITY),
        ("payload.volume", VOLUME_PREFIX),
        ("payload.snapshot", SNAPSHOT_CAPABILITY),
        ("payload.beside", BESIDE_CAPABILITY),
    ];

    for (field, prefix) in refused {
        let mut required = tasks.iter().flat_map(|task| &task.spec.required_permissions);
        if required.any(|permission| permission.starts_with(prefix)) {
            return Err(InvalidRequest::new(field, "cannot be set in a guest's schedule or large batch"));
        }
    }
    Ok(())
}

/// Whether a peer may read the work directory that a task has left on this device.
pub(crate) async fn may_read_work_dir(node: &NodeHandle, peer: DeviceId, task: TaskId) -> bool {
    let is_trusted = trust(node);
    is_trusted(peer) || node.task(task).await.is_ok_and(|report| is_open_to_guest(&report, peer, is_trusted))
}
