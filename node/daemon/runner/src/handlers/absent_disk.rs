//! Words the failure of a task whose disk is not mounted. [`KnownDisks`](rc_node_base::disks::known_disks::KnownDisks) decides that.

use rc_node_base::disks::known_disks::AbsentDisk;
use rc_node_model::task::error::{ErrorClass, TaskError};

/// The task has not started, so another device that grants the path may run it.
pub(super) fn refusal(disk: &AbsentDisk) -> TaskError {
    TaskError::new(ErrorClass::PermissionDenied, format!("{disk}; {}", disk.hint()))
}
