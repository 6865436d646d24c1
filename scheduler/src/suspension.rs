//! Suspension keeps the work of a long command when its device or its slot is needed for a while (rules 27d to 27g).
//! This module has the parts that holders, coordinators and drivers share. Only the holder suspends and resumes.

mod loan;
mod note;

pub(crate) use loan::{LoanRequest, has_lenders};
pub(crate) use note::{ATTEMPT_NOTE_PREFIX, listed_attempts};
pub use note::{AttemptNote, SuspensionCause};

use crate::device::Capacity;
use crate::retention::AGENT_PERMISSION;
use crate::service::{is_beside, is_replica};
use crate::task::{TaskSpec, TaskTraits};

/// The permission that a device lists if it follows these rules.
pub const SUSPENSION_CAPABILITY: &str = "suspension";
/// The permission that a command with a checkpoint requires.
pub const CHECKPOINT_CAPABILITY: &str = "checkpoint";
/// The permission that a command on a terminal requires.
pub const TERMINAL_CAPABILITY: &str = "terminal";
/// The permission that a command requires whose input and output are connected to its client.
pub const PIPES_CAPABILITY: &str = "pipes";
/// The permission that a command with a cache requires. The command locks its cache.
pub const CACHE_CAPABILITY: &str = "cache";
/// The note that a driver adds to its capacity while heat, battery, charger or hours forbid all work.
pub const RESTING_NOTE: &str = "resting";

/// A device is short of memory with less than a tenth of it free, unless that is more than this.
const MEMORY_FLOOR_BYTES_MAX: u64 = 1 << 30;

/// Whether a device follows these rules.
pub(crate) fn suspends_commands(has: &Capacity) -> bool {
    has.permissions.contains(SUSPENSION_CAPABILITY)
}

/// Whether a task is a command on which no service, no other command and no connected user depends.
pub(crate) fn is_plain_command(spec: &TaskSpec) -> bool {
    spec.task_type == "command"
        && !is_replica(spec)
        && !is_beside(spec)
        && ![AGENT_PERMISSION, TERMINAL_CAPABILITY, PIPES_CAPABILITY]
            .iter()
            .any(|it| spec.required_permissions.contains(*it))
}

/// Whether a task stays on a resting device. A command with a checkpoint loses nothing by moving.
pub(crate) fn may_rest(spec: &TaskSpec) -> bool {
    is_plain_command(spec) && !spec.required_permissions.contains(CHECKPOINT_CAPABILITY)
}

/// Whether another task may start beside this one, in the same slot.
pub(crate) fn may_share_slot(spec: &TaskSpec) -> bool {
    is_plain_command(spec) && !spec.requirements.exclusive
}

/// Whether a task may be suspended for another one. It must hold no connection, lock or GPU.
pub(crate) fn may_lend(spec: &TaskSpec) -> bool {
    may_share_slot(spec)
        && TaskTraits::of(spec).grant.is_none()
        && !spec.requirements.requires_gpu
        && !spec.required_permissions.contains(CACHE_CAPABILITY)
}

/// Whether a task may suspend another one. A command with pipes could suspend the command whose output it reads.
pub(crate) fn may_borrow(spec: &TaskSpec) -> bool {
    !spec.requirements.exclusive && !is_replica(spec) && !spec.required_permissions.contains(PIPES_CAPABILITY)
}

/// The free memory below which a device is short of it.
#[must_use]
pub fn memory_floor_bytes(has: &Capacity) -> u64 {
    (has.memory_total_bytes.unwrap_or(0) / 10).min(MEMORY_FLOOR_BYTES_MAX)
}
