//! Decides which tasks are private. Guests can read the record of every task, but get neither the files nor the output
//! of a private one. Does not know the roles of devices.

mod inputs;

pub use inputs::{PRIVATE_NAMES_VARIABLE, PrivateInputs, read_env_blob, remove_private_names};

use crate::capabilities::{ENV_BLOB_CAPABILITY, HERE_CAPABILITY, LOCAL_VIEW_CAPABILITY};
use crate::task_types::volume::reads_volume;
use rc_node_base::text::mentions;
use rc_scheduler::TaskSpec;
use rc_scheduler::volume::volume_permission;

/// The fields of a command's payload that make its task private, as JSON has them.
const PRIVATE_FIELDS: &[&str] =
    &["\"here\"", "\"volume\"", "\"snapshot\"", "\"beside\"", "\"service\"", "\"env_blob\""];

/// Whether a task is a command that can read a folder, a volume, private variables or its user's software.
#[must_use]
pub fn is_private(spec: &TaskSpec) -> bool {
    let requires = |name| spec.required_permissions.contains(name);
    requires(HERE_CAPABILITY)
        || requires(ENV_BLOB_CAPABILITY)
        || requires(LOCAL_VIEW_CAPABILITY)
        || volume_permission(spec).is_some()
        || reads_volume(spec)
}

/// Whether JSON, such as a stored schedule, may contain a private command. Errs towards `true`.
#[must_use]
pub fn may_have_private_command(json: &[u8]) -> bool {
    PRIVATE_FIELDS.iter().any(|field| mentions(json, field.as_bytes()))
}
