//! Submits tasks to the node, and reports where they are stored and placed.

use super::ClusterOperations;
use super::known_devices::KnownDevices;
use crate::handle::NodeApi;
use rc_node_model::api::{AcceptedView, DeviceNames, PlacementView};
use rc_node_model::member_role::MembershipRole;
use rc_node_model::problem::ApiProblem;
use rc_node_model::states::DeviceState;
use rc_node_model::task::trace::{TaskTrace, TraceContext};
use rc_scheduler::{NewTask, Status, TaskId};

/// The answer to a submit includes the placement of its tasks if there are at most this many.
const PLACED_MAX: usize = 16;

/// Submits tasks and returns their state.
pub(crate) async fn accept<N: NodeApi>(
    cluster: &ClusterOperations<N>,
    mut tasks: Vec<NewTask>,
    disks: Option<usize>,
    context: Option<TraceContext>,
) -> Result<Vec<AcceptedView>, ApiProblem> {
    cluster.node().trace(&mut tasks, context);
    let traces: Vec<_> = tasks.iter().map(|task| TaskTrace::from_spec(&task.spec)).collect();
    let accepted = cluster.submit_once(tasks, disks, None).await?;

    let names = cluster.names().await;
    let ack_devices: Vec<_> = accepted.disks.iter().map(|id| names.name(*id)).collect();
    let devices_up = devices_up(cluster, accepted.least).await;

    let mut views = Vec::with_capacity(accepted.tasks.len());
    for (task, trace) in accepted.tasks.iter().zip(traces) {
        let trace = trace.unwrap_or_else(|| TaskTrace::of(*task, None));
        let mut view = AcceptedView {
            task_id: task.to_string(),
            status: Status::Pending.word().to_owned(),
            acks: accepted.least,
            ack_devices: ack_devices.clone(),
            devices_up,
            placement: None,
            trace_id: trace.id.to_string(),
            traceresponse: trace.response(*task).to_string(),
            reason: None,
            detail: None,
            cause: None,
        };

        if accepted.tasks.len() <= PLACED_MAX {
            add_placement(cluster, *task, &mut view, &names).await;
        }
        views.push(view);
    }
    Ok(views)
}

/// Counts the online devices that store tasks, if a task has reached only one disk. The count tells the user whether
/// another device could have stored the task.
pub(crate) async fn devices_up<N: NodeApi>(cluster: &ClusterOperations<N>, disks: usize) -> Option<usize> {
    if disks > 1 {
        return None;
    }

    let peers_up = cluster.node().status().await.ok()?.peers_up;
    let roles = cluster.node().registrar().map(|registrar| registrar.roles()).unwrap_or_default();
    // Only a certified cluster has roles. In any other, the map is empty, and every device stores tasks.
    if roles.values().all(|(role, _)| stores_tasks(role)) {
        return Some(peers_up);
    }

    let peers = cluster.node().peers().await.ok()?;
    let online = peers.iter().filter(|peer| DeviceState::answers(peer.state));
    Some(online.filter(|peer| roles.get(&peer.id).is_some_and(|(role, _)| stores_tasks(role))).count())
}

const fn stores_tasks(role: &Option<MembershipRole>) -> bool {
    matches!(role, Some(MembershipRole::Member | MembershipRole::Worker))
}

async fn add_placement<N: NodeApi>(
    cluster: &ClusterOperations<N>,
    task: TaskId,
    view: &mut AcceptedView,
    names: &KnownDevices,
) {
    // Without an answer, the placement is just left out.
    let Ok(report) = cluster.node().task(task).await else {
        return;
    };

    view.status = report.status.word().to_owned();
    view.reason = report.reason.map(|reason| reason.word().to_owned());
    view.detail = report.detail;
    view.cause = report.cause;
    view.placement =
        report.device.map(|device| PlacementView { device: names.name(device), device_id: device.to_string() });
}
