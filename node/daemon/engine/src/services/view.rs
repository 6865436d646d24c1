//! Describes a service and its replicas for people.

use super::ServiceOperations;
use super::driver::SeenReplica;
use super::publish::ServiceNotes;
use crate::handle::NodeApi;
use crate::handle::NodeHandle;
use crate::operations::ClusterOperations;
use rc_node_model::api::{DeviceNames, ReplicaView, ServiceStatus, ServiceView};
use rc_node_model::command::software_notes::SoftwareNote;
use rc_node_model::reasons::{AttemptEnd, ReasonKind, optional_words};
use rc_node_model::serve::{FAILED_STATE, OWN_NETWORK, ReplicaPhase, ServeOptions, ServiceSpec, published_host};
use rc_scheduler::service::{ReplicaStage, is_lack_of_room};
use rc_scheduler::{DeviceId, ExplanationRow, Reason, TaskId, UnmetRequirement};
use std::collections::{BTreeMap, BTreeSet};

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

/// The devices that could take a replica after its predecessor. If the home of its volume could not, the volume will move.
fn possible_holders(rows: &[ExplanationRow]) -> Vec<DeviceId> {
    let may_pass = |unmet: &UnmetRequirement| unmet.reason() == Reason::Resources || is_lack_of_room(unmet);
    let mut fitting = Vec::from_iter(rows.iter().filter(|row| row.unmet.iter().all(may_pass)));
    if fitting.is_empty() {
        let may_pass_by_move = |unmet: &UnmetRequirement| may_pass(unmet) || unmet.missing_volume().is_some();
        fitting.extend(rows.iter().filter(|row| row.unmet.iter().all(may_pass_by_move)));
    }
    fitting.iter().map(|row| row.device).collect()
}

/// The state of the installation, if all possible holders of a replica are installing its software or have failed to.
async fn installation_wait(
    node: &NodeHandle,
    task: TaskId,
    rows: &[ExplanationRow],
    names: &(dyn DeviceNames + Sync),
) -> Option<(ReplicaWait, String)> {
    let notes = node.software_notes(task, possible_holders(rows)).await?;
    let (device, note) = notes.into_iter().min_by_key(|(_, note)| note.has_given_up())?;
    let device = names.name(device);

    match note {
        SoftwareNote::Preparing(step) => Some((ReplicaWait::Passing, format!("{device} is {step}"))),
        SoftwareNote::Failed(message) | SoftwareNote::Lacks(message) => {
            Some((ReplicaWait::Unfit, format!("{device} lacks its software: {message}")))
        }
        _ => None,
    }
}

async fn why_waiting<N: NodeApi>(
    node: &N,
    task: TaskId,
    names: &(dyn DeviceNames + Sync),
) -> Option<(ReplicaWait, String)> {
    let explained = node.explain(task).await.ok()?;
    if let Some(node) = node.driver_handle()
        && let Some(wait) = installation_wait(node, task, &explained.rows, names).await
    {
        return Some(wait);
    }

    let words = optional_words(explained.cause.as_ref(), explained.detail.as_ref()).unwrap_or_default().to_owned();
    if explained.cause.is_some_and(|cause| matches!(cause.kind(), ReasonKind::WaitsForStop { .. })) {
        return Some((ReplicaWait::Passing, words));
    }

    let is_passing = |unmet: &UnmetRequirement| unmet.reason() == Reason::Resources;
    let near: Vec<_> = explained.rows.iter().filter(|row| row.unmet.iter().all(is_passing)).collect();
    let lacks_only_volume =
        |row: &&ExplanationRow| row.unmet.iter().all(|unmet| is_passing(unmet) || unmet.missing_volume().is_some());
    let volume = explained
        .rows
        .iter()
        .filter(lacks_only_volume)
        .flat_map(|row| &row.unmet)
        .find_map(UnmetRequirement::missing_volume);
    if let (Some(volume), Some(node), true) = (volume, node.driver_handle(), near.is_empty()) {
        let (words, is_passing) = node.volumes().why_unlisted(volume, names);
        return Some((if is_passing { ReplicaWait::Passing } else { ReplicaWait::Unfit }, words));
    }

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

/// The revisions of a service that take connections, and have not died on trial.
pub(super) fn ready_revisions(name: &str, replicas: &BTreeMap<TaskId, SeenReplica>) -> BTreeSet<u64> {
    let serves =
        |it: &&SeenReplica| it.phase.is_some_and(ReplicaPhase::takes_connections) && it.stage != ReplicaStage::Died;
    replicas.values().filter(|it| it.service == name).filter(serves).map(|it| it.revision).collect()
}

/// The thing that a replica with a device waits for.
async fn awaited<N: NodeApi>(node: &N, task: TaskId, seen: &SeenReplica, options: &ServeOptions) -> Option<String> {
    Some(match (seen.phase, &options.ready, options.port) {
        _ if seen.stage == ReplicaStage::Waking => "waits until tasks give back the room that it lent them".to_owned(),
        (Some(ReplicaPhase::Starting | ReplicaPhase::Unhealthy), Some(path), _) => {
            format!("waits until GET {path} answers with 2xx")
        }
        (Some(ReplicaPhase::Starting | ReplicaPhase::Unhealthy), None, Some(_)) => {
            "waits until the program listens on its port".to_owned()
        }
        (Some(ReplicaPhase::Stopping), ..) => "waits until its connections and its program have ended".to_owned(),
        (Some(_), ..) if seen.stage == ReplicaStage::Died => {
            "has ended once, and counts after a minute's run".to_owned()
        }
        (Some(_), ..) => return None,
        (None, ..) => {
            let report = node.task(task).await.ok()?;
            optional_words(report.cause.as_ref(), report.detail.as_ref())
                .unwrap_or("waits for a slot or its files")
                .to_owned()
        }
    })
}

/// Why a replica was started anew as a whole, for example on another device.
async fn earlier_attempt<N: NodeApi>(node: &N, task: TaskId, names: &(dyn DeviceNames + Sync)) -> Option<String> {
    let report = node.task(task).await.ok()?;
    let before = report.attempts.iter().nth_back(1)?;
    let how = AttemptEnd::from_outcome(&before.outcome).map_or(before.outcome.as_str(), |end| end.words());
    Some(format!("after its attempt on {} had ended: {how}", names.name(before.device)))
}

/// Whether a service may only run on devices that have left. Its replicas then fail at once, and none is there to ask.
async fn is_deserted<N: NodeApi>(cluster: &ClusterOperations<N>, name: &str) -> Option<bool> {
    let template =
        cluster.catalog().payload(&ServiceOperations::new(cluster).service_named(name).await.ok()?).await.ok()?;
    let only = template.spec()?.requirements.only_devices;
    let peers = cluster.node().peers().await.ok()?;
    Some(!only.is_empty() && !peers.iter().any(|peer| only.contains(&peer.id)))
}

/// The view of a service; `replicas` are those of all services.
pub(super) async fn of<N: NodeApi>(
    cluster: &ClusterOperations<N>,
    name: &str,
    spec: ServiceSpec,
    replicas: &BTreeMap<TaskId, SeenReplica>,
) -> ServiceView {
    let names = cluster.names().await;
    let mut view = ServiceView::default();
    let mut ready = 0;
    let mut old = 0;
    let mut waits = Vec::new();
    let mut failure = None;

    for (task, seen) in replicas.iter().filter(|(_, seen)| seen.service == name) {
        let is_new = seen.revision == spec.revision;
        let is_ready = seen.phase.is_some_and(ReplicaPhase::takes_connections);
        let mut row = ReplicaView::default();
        let state = match (seen.phase, &seen.failure, seen.device) {
            (Some(phase), ..) => phase.word(),
            (None, Some(error), _) => {
                row.detail = Some(error.clone());
                failure = is_new.then(|| error.clone()).or(failure);
                FAILED_STATE
            }
            (None, None, Some(_)) => ReplicaPhase::Starting.word(),
            (None, None, None) => {
                let wait = why_waiting(cluster.node(), *task, &names).await;
                row.detail = wait.as_ref().map(|(_, words)| names.in_text(words));
                waits.extend(wait.filter(|_| is_new).map(|(wait, _)| (wait, row.detail.clone())));
                "waiting"
            }
        };

        failure = failure.or(seen.trouble.clone().filter(|_| is_new));
        if row.detail.is_none() && seen.device.is_some() {
            row.detail = seen.trouble.clone().or(awaited(cluster.node(), *task, seen, &spec.options).await);
        }

        row.task_id = task.to_string();
        row.revision = seen.revision;
        row.state = state.to_owned();
        row.device = seen.device.map(|device| names.name(device));
        row.restarts = match &seen.restarts {
            None if seen.phase.is_some() => earlier_attempt(cluster.node(), *task, &names).await,
            restarts => restarts.clone(),
        };
        view.ready_replicas += u32::from(is_ready);
        view.unsaved_file = view.unsaved_file.take().or(seen.unsaved_file.clone());
        ready += usize::from(is_ready && is_new);
        old += usize::from(!is_new && seen.phase != Some(ReplicaPhase::Stopping));
        view.tasks.push(row);
    }

    view.tasks.sort_by(|a, b| (b.revision, &a.device).cmp(&(a.revision, &b.device)));
    if spec.replicas > 0 && view.tasks.is_empty() && is_deserted(cluster, name).await == Some(true) {
        waits.push((ReplicaWait::Unfit, Some("every device that it may run on has left the cluster".to_owned())));
    }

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

    let is_changing = matches!(view.status, ServiceStatus::Starting | ServiceStatus::Updating);
    let of_replica =
        |row: &ReplicaView| Some(format!("the replica on {}: {}", row.device.as_ref()?, row.detail.as_ref()?));
    let progress = view.tasks.iter().filter(|_| is_changing).find_map(of_replica);
    view.detail = failure.or(waits.pop().and_then(|(_, words)| words)).or(progress);
    view.port = spec.options.port;
    view.ready = spec.options.ready;
    view.idle = spec.options.idle;

    if let Some(node) = cluster.node().driver_handle() {
        view.host = spec.options.publish.then(|| published_host(name));
        view.replicas_max = spec.replicas_max;
        view.publish_port = spec.options.publish_port;
        ServiceNotes::read(node, name).await.describe(&mut view, &names);
        let failure = node.withdrawal(name).await;
        view.withdrawn = failure.map(|it| format!("{}; see `rc-node logs {}`", it.error, it.attempt.0));
    }

    view.name = name.to_owned();
    view.replicas = spec.replicas;
    view.revision = spec.revision;
    view.outdated = spec.form.is_outdated();
    view.command = spec.what;
    view
}
