//! Makes one trouble of a cause and its effects: of an offline device or an unavailable volume and all that waits for it.

use crate::handle::NodeApi;
use crate::operations::ClusterOperations;
use rc_node_model::api::{TroubleKind, TroubleView};
use rc_scheduler::volume::{VOLUME_PREFIX, volume_permission};
use rc_scheduler::{Reason, UnmetRequirement};

/// Moves each trouble whose cause is in the list into the effects of that cause.
pub(super) async fn fold<N: NodeApi>(cluster: &ClusterOperations<N>, all: Vec<TroubleView>) -> Vec<TroubleView> {
    if !all.iter().any(|it| matches!(it.kind, TroubleKind::DeviceOffline | TroubleKind::VolumeUnavailable)) {
        return all;
    }

    let mut causes = Vec::new();
    for trouble in &all {
        causes.push(cause_of(cluster, trouble, &all).await);
    }

    let mut all: Vec<_> = all.into_iter().map(Some).collect();
    for (at, cause) in causes.iter().enumerate() {
        // The device of a volume is the cause of all that waits for the volume.
        let Some(root) = cause.map(|cause| causes[cause].unwrap_or(cause)) else { continue };
        if let (Some(effect), Some(root)) = (all[at].take(), &mut all[root]) {
            root.add_effect(effect);
        }
    }
    all.into_iter().flatten().collect()
}

/// The place of a trouble's cause in the list.
async fn cause_of<N: NodeApi>(
    cluster: &ClusterOperations<N>,
    trouble: &TroubleView,
    all: &[TroubleView],
) -> Option<usize> {
    let is_offline = |it: &TroubleView| it.kind == TroubleKind::DeviceOffline;
    let offline = |device: String| all.iter().position(|it| is_offline(it) && it.device_id.as_ref() == Some(&device));
    match trouble.kind {
        TroubleKind::VolumeUnavailable => return offline(trouble.device_id.clone()?),
        TroubleKind::VolumeUncopied | TroubleKind::VolumeCannotFailOver => {
            let is_alone = cluster.node().status().await.ok()?.peers_up == 1;
            return all.iter().position(is_offline).filter(|_| is_alone);
        }
        TroubleKind::ServiceWaiting | TroubleKind::TaskStuck | TroubleKind::RunLate => {}
        _ => return None,
    }

    let task = cluster.node().task(trouble.task_id.as_ref()?.parse().ok()?).await.ok()?;
    let spec = task.spec?;
    if let Some(volume) = volume_permission(&spec).and_then(|name| name.strip_prefix(VOLUME_PREFIX)) {
        return all.iter().position(|it| it.kind == TroubleKind::VolumeUnavailable && it.name == volume);
    }

    // A task that runs is late for another reason.
    task.reason?;
    let rows = cluster.node().explain(task.id).await.ok()?.rows;
    let passes =
        |unmet: &UnmetRequirement| *unmet == UnmetRequirement::Unreachable || unmet.reason() == Reason::Resources;
    let suitable = rows.iter().filter(|row| row.unmet.iter().all(passes)).map(|row| row.device);
    // A device has no row if it has been offline since this one started.
    let named = spec.requirements.only_devices.iter().copied().filter(|id| rows.iter().all(|row| row.device != *id));
    task.device.into_iter().chain(suitable).chain(named).find_map(|device| offline(device.to_string()))
}
