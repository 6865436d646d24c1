//! Keeps a guest from volumes, and from the caches of members. A device tells the two apart by the device that accepted a task, but a member
//! accepts the tasks of a guest's schedule or large batch.

use super::ClusterOperations;
use crate::node::api::NodeApi;
use crate::software::peers::trust;
use rc_node_model::api::InvalidRequest;
use rc_node_model::capabilities::{BESIDE_CAPABILITY, CACHE_CAPABILITY, SNAPSHOT_CAPABILITY};
use rc_node_model::problem::ApiProblem;
use rc_scheduler::volume::VOLUME_PREFIX;
use rc_scheduler::{NewTask, TaskId};

impl<N: NodeApi> ClusterOperations<N> {
    /// Whether a guest has stored the work in this task; without one, whether this device is a guest.
    pub(crate) async fn is_of_guest(&self, stored_as: Option<TaskId>) -> Result<bool, ApiProblem> {
        let certified = self.node().driver_handle().filter(|node| !node.registrar().roles().is_empty());
        let Some(node) = certified else { return Ok(false) };
        let author = match stored_as {
            Some(task) => node.task(task).await?.acceptor,
            None => Some(node.software().me()),
        };
        Ok(!author.is_some_and(trust(node)))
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
