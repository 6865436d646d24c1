//! The words that an owner may write after `--allow`, and a suggestion for one that is none of them.

use super::NodeError;
use rc_node_base::suggest::nearest;
use rc_node_config::NodeConfig;
use rc_node_device::capabilities::SENSOR_KINDS;
use rc_node_handler::TaskPermission;
use rc_node_model::conventions::GPU_PERMISSION;
use rc_node_model::task_types::{built_in, offered};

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
        .chain([
            rc_node_model::serve::PUBLISH_PERMISSION,
            rc_node_packages::package_manager::SYSTEM_PACKAGES_PERMISSION,
        ])
        .chain(SENSOR_KINDS)
}

/// Checks, before a node starts, that each allowed word is a permission, a built-in type or a type of the owner.
///
/// # Errors
/// The first word that is none of them.
pub fn check_allowed(config: &NodeConfig) -> Result<(), NodeError> {
    let is_known = |word: &str| {
        permissions().any(|known| known == word)
            || built_in(word).is_some()
            || config.scripts.contains_key(word)
            || config.handlers.iter().any(|handler| handler.task_type() == word)
    };
    config
        .allow
        .iter()
        .find(|word| !is_known(word))
        .map_or(Ok(()), |word| Err(NodeError::UnknownType { word: word.clone() }))
}

/// A suggestion for a word after `--allow` that is neither a task type nor a permission.
pub(crate) fn like(word: &str) -> String {
    let more: Vec<_> = offered(false).chain(permissions()).collect();
    match nearest(word, offered(true).chain(more.iter().copied())) {
        Some(meant) => format!("did you mean {meant}?"),
        None => format!("it has {}", more.join(", ")),
    }
}
