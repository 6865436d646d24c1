//! Defines what a worker process may keep when it restricts itself, and what the system then enforces.

use std::path::PathBuf;

/// Files that a worker may still reach. Empty by default.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct WorkerGrants {
    /// Files and directories to read.
    pub read: Vec<PathBuf>,
    /// Files and directories to read and change.
    pub write: Vec<PathBuf>,
}

/// The restrictions that are in force. Those that are not are missing on this system.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct WorkerRestrictions {
    /// Only granted files can be opened.
    pub files: bool,
    /// No sockets, programs, processes, signals to others, or kernel administration.
    pub calls: bool,
}

impl WorkerRestrictions {
    /// Whether all restrictions are in force.
    pub fn is_full(self) -> bool {
        self.files && self.calls
    }
}
