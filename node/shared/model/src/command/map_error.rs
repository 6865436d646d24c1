//! The errors that keep a command for many files from starting or continuing.

use rc_node_base::disks::known_disks::AbsentDisk;
use std::fmt::Display;
use std::io;

/// A mistake in the command, or a journal that cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum MapError {
    /// The user has to change the command.
    #[error("{what}")]
    Usage {
        /// The problem.
        what: String,
        /// Its reason; may be empty.
        why: &'static str,
        /// The next step for the user; may be empty.
        hint: String,
    },
    /// A file cannot be used.
    #[error("cannot {verb} {name}")]
    File {
        /// `read`, `write` or `create`.
        verb: &'static str,
        /// Its path.
        name: String,
        /// The system's error.
        source: io::Error,
    },
}

impl From<AbsentDisk> for MapError {
    fn from(disk: AbsentDisk) -> Self {
        Self::usage(disk.to_string(), disk.hint())
    }
}

impl MapError {
    /// A mistake without a further reason.
    pub fn usage(what: impl Into<String>, hint: impl Into<String>) -> Self {
        Self::Usage { what: what.into(), why: "", hint: hint.into() }
    }

    /// A file that cannot be read, written or created; `verb` says which.
    pub fn file(verb: &'static str, name: impl Display, source: io::Error) -> Self {
        Self::File { verb, name: name.to_string(), source }
    }
}
