//! Describes a service and its replicas for people.

use crate::driver::SeenReplica;
use crate::node::api::NodeApi;
use crate::service::ClusterService;
use rc_node_model::api::{DeviceNames, ReplicaView, ServiceStatus, ServiceView};
use rc_node_model::reasons::optional_words;
use rc_node_model::serve::{OWN_NETWORK, ReplicaPhase, ServiceSpec};
use rc_scheduler::{Reason, TaskId, UnmetRequirement};
use std::collections::BTreeMap;

/// Why a replica has no device.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ReplicaWait {
    /// It will soon have one.
    Passing,
    /// Each device that fits has another replica.
    Crowded,
    /// No device can run it now.
    Unfit,
}

async fn why_waiting<N: NodeApi>(node: &N, task: TaskId) -> Option<(ReplicaWait, String)> {
    let explained = node.explain(task).await.ok()?;
    let words = optional_words(explained.cause.as_ref(), explained.detail.as_ref()).unwrap_or_default().to_owned();
    let is_passing = |unmet: &UnmetRequirement| unmet.reason() == Reason::Resources;
    let near: Vec<_> = explained.rows.iter().filter(|row| row.unmet.iter().all(is_passing)).collect();
    let lacks_network = |unmet: &UnmetRequirement| matches!(unmet, UnmetRequirement::Sandbox { missing, .. } if missing.iter().all(|limit| limit == OWN_NETWORK));
    Some(if near.is_empty() {
        let needs_more = explained.rows.iter().any(|row| !row.unmet.is_empty() && row.unmet.iter().all(lacks_network));
        let advice = "the device cannot give a replica a network of its own; add the service with --allow-network";
        (ReplicaWait::Unfit, if needs_more { advice.to_owned() } else { words })
    } else if near.iter().all(|row| row.unmet.contains(&UnmetRequirement::Refused)) {
        (ReplicaWait::Crowded, "each suitable device already has a replica".to_owned())
    } else if explained.reason == Some(Reason::NoEligibleDevice) {
        (ReplicaWait::Unfit, words)
    } else {
        (ReplicaWait::Passing, words)
    })
}

/// The view of a service; `replicas` are those of all services.
pub(super) async fn of<N: NodeApi>(
    service: &ClusterService<N>,
    name: &str,
    spec: ServiceSpec,
    replicas: &BTreeMap<TaskId, SeenReplica>,
) -> ServiceView {
    let (names, mut view) = (service.names().await, ServiceView::default());
    let (mut ready, mut old, mut waits, mut failure) = (0, 0, Vec::new(), None);
    for (task, seen) in replicas.iter().filter(|(_, seen)| seen.service == name) {
        let (is_new, is_ready) =
            (seen.revision == spec.revision, seen.phase.is_some_and(ReplicaPhase::takes_connections));
        let mut row = ReplicaView::default();
        let state = match (seen.phase, &seen.failure, seen.device) {
            (Some(phase), ..) => phase.word(),
            (None, Some(error), _) => {
                row.detail = Some(error.clone());
                failure = failure.or(is_new.then(|| error.clone()));
                "failed"
            }
            (None, None, Some(_)) => ReplicaPhase::Starting.word(),
            (None, None, None) => {
                let wait = why_waiting(service.node(), *task).await;
                row.detail = wait.as_ref().map(|(_, words)| names.in_text(words));
                waits.extend(wait.filter(|_| is_new).map(|(wait, _)| (wait, row.detail.clone())));
                "waiting"
            }
        };
        (row.task_id, row.revision, row.state) = (task.to_string(), seen.revision, state.to_owned());
        row.device = seen.device.map(|device| names.name(device));
        view.ready_replicas += u32::from(is_ready);
        ready += usize::from(is_ready && is_new);
        old += usize::from(!is_new && seen.phase != Some(ReplicaPhase::Stopping));
        view.tasks.push(row);
    }
    view.tasks.sort_by(|a, b| (b.revision, &a.device).cmp(&(a.revision, &b.device)));
    let is_unfit = waits.iter().any(|(wait, _)| *wait == ReplicaWait::Unfit);
    let stuck = waits.iter().filter(|(wait, _)| *wait != ReplicaWait::Passing).count();
    let is_stopping = view.tasks.iter().any(|row| row.state == ReplicaPhase::Stopping.word());
    view.status = match spec.replicas as usize {
        0 => ServiceStatus::Stopped,
        _ if failure.is_some() => ServiceStatus::Failing,
        _ if ready == 0 && is_unfit => ServiceStatus::Waiting,
        _ if old > 0 => ServiceStatus::Updating,
        count if ready >= count => ServiceStatus::Ready,
        count if ready > 0 && ready + stuck >= count && !is_stopping => ServiceStatus::Partial,
        _ => ServiceStatus::Starting,
    };
    view.detail = failure.or(waits.pop().and_then(|(_, words)| words));
    (view.name, view.replicas, view.revision, view.command) =
        (name.to_owned(), spec.replicas, spec.revision, spec.what);
    (view.port, view.ready, view.idle) = (spec.options.port, spec.options.ready, spec.options.idle);
    view
}
