//! Keeps commands that ask for a GPU or a sensor away from devices whose sandbox would hide it, and lines for a
//! POSIX shell away from Windows.

use super::ClusterOperations;
use crate::node::api::NodeApi;
use rc_node_model::capabilities::{SECRETS_CAPABILITY, needs_shell};
use rc_node_model::command_payload::CommandPayload;
use rc_node_model::conventions::GPU_PERMISSION;
use rc_node_model::task_limits::FILE_SIZE;
use rc_scheduler::{NewTask, TaskSpec};

/// The permissions with which owners allow the hardware of a command.
fn permissions(spec: &TaskSpec) -> impl Iterator<Item = &str> {
    let needs = &spec.requirements;
    let asked = needs.requires_sensors.iter().map(String::as_str).chain(needs.requires_gpu.then_some(GPU_PERMISSION));
    // The id of a task with a key must not depend on the devices.
    asked.filter(|_| spec.task_type == CommandPayload::TASK_TYPE && spec.idempotency_key.is_none())
}

/// Lets tasks require those permissions that any owner grants. Where none does, they run as on versions that had no
/// such permissions: a device without a sandbox shows its hardware anyway.
pub(super) async fn require_access<N: NodeApi>(cluster: &ClusterOperations<N>, tasks: &mut [NewTask]) {
    if tasks.iter().all(|task| permissions(&task.spec).next().is_none()) {
        return;
    }
    let devices = cluster.names_now().await;
    for NewTask { spec, .. } in tasks {
        let granted: Vec<_> = permissions(spec).filter(|name| devices.grants(name)).map(str::to_owned).collect();
        spec.required_permissions.extend(granted);
    }
}

/// Lets commands that need a POSIX shell require a limit on the size of files. Devices of all versions list that limit
/// if they have such a shell, and all coordinators compare it. Windows hands on the commands that reach it nevertheless.
pub(super) async fn require_shell<N: NodeApi>(cluster: &ClusterOperations<N>, tasks: &mut [NewTask]) {
    // Neither the id of a task with a key nor the approval of its secrets may depend on the devices.
    let may_change = |NewTask { spec, .. }: &NewTask| {
        let is_fixed = spec.idempotency_key.is_some() || spec.required_permissions.contains(SECRETS_CAPABILITY);
        spec.task_type == CommandPayload::TASK_TYPE && !is_fixed
    };
    if tasks.iter().any(may_change) && cluster.names().await.has_windows() {
        for task in tasks.iter_mut().filter(|task| may_change(task) && needs_shell(&task.payload)) {
            task.spec.requirements.enforced.insert(FILE_SIZE.to_owned());
        }
    }
}
