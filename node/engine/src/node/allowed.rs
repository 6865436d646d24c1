//! The words that an owner may write after `--allow`, and a suggestion for one that is none of them.

use rc_node_base::suggest::nearest;
use rc_node_model::handler::TaskPermission;
use rc_node_model::task_types::offered;

pub(crate) const PERMISSIONS: [TaskPermission; 4] = [
    TaskPermission::ReadFiles,
    TaskPermission::WriteFiles,
    TaskPermission::NetworkAccess,
    TaskPermission::SystemCommands,
];

/// A suggestion for a word after `--allow` that is neither a task type nor a permission.
pub(crate) fn like(word: &str) -> String {
    let permissions = PERMISSIONS.iter().map(|permission| permission.as_str());
    let more: Vec<_> = offered(false).chain(permissions).collect();
    match nearest(word, offered(true).chain(more.iter().copied())) {
        Some(meant) => format!("did you mean {meant}?"),
        None => format!("it has {}", more.join(", ")),
    }
}
