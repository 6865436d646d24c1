//! The words that an owner may write after `--allow`, and a suggestion for one that is none of them.

use rc_node_base::suggest::nearest;
use rc_node_device::capabilities::SENSOR_KINDS;
use rc_node_model::conventions::GPU_PERMISSION;
use rc_node_model::handler::TaskPermission;
use rc_node_model::task_types::offered;

const PERMISSIONS: [TaskPermission; 4] = [
    TaskPermission::ReadFiles,
    TaskPermission::WriteFiles,
    TaskPermission::NetworkAccess,
    TaskPermission::SystemCommands,
];

/// The words that are no task types.
pub(crate) fn permissions() -> impl Iterator<Item = &'static str> {
    PERMISSIONS
        .into_iter()
        .map(TaskPermission::as_str)
        .chain([rc_scheduler::Capacity::SOFTWARE_PERMISSION, rc_scheduler::service::SERVE_PERMISSION, GPU_PERMISSION])
        .chain(SENSOR_KINDS)
}

/// A suggestion for a word after `--allow` that is neither a task type nor a permission.
pub(crate) fn like(word: &str) -> String {
    let more: Vec<_> = offered(false).chain(permissions()).collect();
    match nearest(word, offered(true).chain(more.iter().copied())) {
        Some(meant) => format!("did you mean {meant}?"),
        None => format!("it has {}", more.join(", ")),
    }
}
