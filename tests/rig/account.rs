//! Finds out what the account that runs the tests can do.

use std::os::unix::process::CommandExt;
use std::process::Command;

/// The user and group id of the account `nobody`.
pub const NOBODY: u32 = 65_534;

/// Whether the tests run as a root that cannot become another user, as in a container without capabilities.
pub fn is_stuck_as_root() -> bool {
    crate::succeeds("test $(id -u) = 0") && Command::new("/bin/sh").args(["-c", "exit"]).uid(NOBODY).status().is_err()
}
