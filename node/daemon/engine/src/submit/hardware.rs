//! Keeps commands that ask for a GPU or a sensor away from devices whose sandbox would hide it, and lines for a
//! POSIX shell away from Windows.

use crate::handle::NodeApi;
use crate::operations::ClusterOperations;
use rc_node_model::capabilities::{SECRETS_CAPABILITY, needs_shell};
use rc_node_model::command::payload::CommandPayload;
use rc_node_model::conventions::GPU_PERMISSION;
use rc_node_model::task::limits::FILE_SIZE;
use rc_scheduler::{NewTask, TaskSpec};

/// Whether a task is a command without a key. The id of a task with a key must not depend on the devices.
fn is_unkeyed_command(spec: &TaskSpec) -> bool {
    spec.task_type == CommandPayload::TASK_TYPE && spec.idempotency_key.is_none()
}

/// The permissions with which owners allow the hardware that a task asks for.
fn hardware_permissions(spec: &TaskSpec) -> impl Iterator<Item = &str> {
    let needs = &spec.requirements;
    let sensors = needs.requires_sensors.iter().map(String::as_str);
    sensors.chain(needs.requires_gpu.then_some(GPU_PERMISSION))
}

/// Makes commands require the permissions for their hardware, as far as any owner grants them. If no owner grants a
/// permission, the command runs as on versions without such permissions: a device without a sandbox shows its hardware
/// anyway.
pub(super) async fn require_access<N: NodeApi>(cluster: &ClusterOperations<N>, tasks: &mut [NewTask]) {
    if !tasks.iter().any(|task| is_unkeyed_command(&task.spec) && hardware_permissions(&task.spec).next().is_some()) {
        return;
    }

    let devices = cluster.names_now().await;
    for NewTask { spec, .. } in tasks.iter_mut().filter(|task| is_unkeyed_command(&task.spec)) {
        let granted: Vec<_> =
            hardware_permissions(spec).filter(|name| devices.grants(name)).map(str::to_owned).collect();
        spec.required_permissions.extend(granted);
    }
}

/// Keeps commands that need a POSIX shell away from Windows, by requiring a device that can limit the size of files.
///
/// The limit itself does not matter. It stands for "has a POSIX shell", because exactly the Unix devices offer it, and
/// coordinators check it. If such a command reaches Windows anyway, that device passes it on.
pub(super) async fn require_shell<N: NodeApi>(cluster: &ClusterOperations<N>, tasks: &mut [NewTask]) {
    if tasks.iter().any(may_require_shell) && cluster.names().await.has_windows() {
        for task in tasks.iter_mut().filter(|task| may_require_shell(task) && needs_shell(&task.payload)) {
            task.spec.requirements.enforced.insert(FILE_SIZE.to_owned());
        }
    }
}

/// Whether the requirement may be added to a task. It depends on the devices that the cluster has now, so it must change
/// neither the id of a task with a key, nor a task with secrets, whose approval covers its requirements.
fn may_require_shell(task: &NewTask) -> bool {
    is_unkeyed_command(&task.spec) && !task.spec.required_permissions.contains(SECRETS_CAPABILITY)
}
