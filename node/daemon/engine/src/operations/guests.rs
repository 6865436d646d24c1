//! Keeps a guest from volumes, and from the caches and folders of members. A device tells the two apart by the device that
//! accepted a task, but a member accepts the tasks of a guest's schedule, service or large batch.

use super::ClusterOperations;
use crate::driver::NodeHandle;
use crate::node::api::NodeApi;
use crate::software::peers::trust;
use rc_node_model::api::InvalidRequest;
use rc_node_model::capabilities::{BESIDE_CAPABILITY, CACHE_CAPABILITY, SNAPSHOT_CAPABILITY};
use rc_node_model::guest_mark::marked_guest;
use rc_node_model::privacy::is_private;
use rc_node_model::problem::ApiProblem;
use rc_node_model::reports::TaskReport;
use rc_scheduler::volume::VOLUME_PREFIX;
use rc_scheduler::{DeviceId, NewTask, TaskId};

impl<N: NodeApi> ClusterOperations<N> {
    /// Whether a guest has stored the work in this task; without one, whether this device is a guest.
    pub(crate) async fn is_of_guest(&self, stored_as: Option<TaskId>) -> Result<bool, ApiProblem> {
        Ok(self.guest_of(stored_as).await?.is_some())
    }

    /// Returns the guest that has stored the work in this task; without a task, this device if it is a guest.
    pub(crate) async fn guest_of(&self, stored_as: Option<TaskId>) -> Result<Option<DeviceId>, ApiProblem> {
        let certified = self.node().driver_handle().filter(|node| !node.registrar().roles().is_empty());
        let Some(node) = certified else { return Ok(None) };
        let author = match stored_as {
            Some(task) => node.task(task).await?.acceptor,
            None => Some(node.software().me()),
        };
        Ok(Some(author.unwrap_or_default()).filter(|author| !trust(node)(*author)))
    }
}

/// Checks the stored work of a guest.
pub(crate) fn refuse_caches(tasks: &[NewTask]) -> Result<(), InvalidRequest> {
    let refused = [
        ("payload.cache", CACHE_CAPABILITY),
        ("payload.volume", VOLUME_PREFIX),
        ("payload.snapshot", SNAPSHOT_CAPABILITY),
        ("payload.beside", BESIDE_CAPABILITY),
    ];
    let has = |name: &str| {
        tasks.iter().flat_map(|task| &task.spec.required_permissions).any(|required| required.starts_with(name))
    };
    match refused.into_iter().find(|(_, name)| has(name)) {
        Some((field, _)) => Err(InvalidRequest::new(field, "cannot be set in a guest's schedule or large batch")),
        None => Ok(()),
    }
}

/// Whether a peer may read the work directory that a task has left on this device.
pub(crate) async fn may_read_work_dir(node: &NodeHandle, peer: DeviceId, task: TaskId) -> bool {
    let is_trusted = trust(node);
    is_trusted(peer) || node.task(task).await.is_ok_and(|report| is_open_to_guest(&report, peer, is_trusted))
}

/// Whether a guest may read the output and the work directory of a task.
pub(crate) fn is_open_to_guest(report: &TaskReport, guest: DeviceId, is_trusted: impl Fn(DeviceId) -> bool) -> bool {
    let TaskReport { spec: Some(spec), acceptor: Some(acceptor), .. } = report else { return false };
    let author = if is_trusted(*acceptor) { marked_guest(spec) } else { Some(*acceptor) };
    author == Some(guest) || !is_private(spec)
}

impl NodeHandle {
    /// Whether this device has the output of a task, or gets it from the others.
    #[doc(hidden)]
    #[must_use]
    pub fn gets_output_of(&self, report: &TaskReport) -> bool {
        let me = self.software().me();
        let is_trusted = trust(self);
        is_trusted(me) || report.device == Some(me) || is_open_to_guest(report, me, is_trusted)
    }
}
