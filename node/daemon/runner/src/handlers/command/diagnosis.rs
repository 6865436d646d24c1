//! Finds out why a command cannot work or has failed on this device, such as for lack of a program or of memory.
//! [`rc_node_guess`] reads the command's words and errors; these modules add the facts that the device has observed.

pub(super) mod exit;
pub(super) mod kill_watch;
pub(super) mod launch_error;
pub(super) mod memory;
pub(super) mod missing;
pub(super) mod path_hints;
pub(super) mod placeholders;
pub(super) mod silenced;
mod stubs;
pub(super) mod surroundings;
pub(super) mod unequipped;
pub(super) mod unstarted;
pub(super) mod witnesses;
