//! The output streams of a task.

use serde::Serialize;

/// Longest output stream of a command that is stored as a whole, bytes. Results hold only the beginning.
pub const STREAM_BYTES_MAX: u64 = 8 << 20;

/// An output stream of a task.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum OutputStream {
    /// Standard output.
    Stdout,
    /// Standard error.
    Stderr,
}
