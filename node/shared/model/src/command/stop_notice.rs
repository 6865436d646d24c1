//! The notice with which a device stops a command that has to run again. It is a piece of the command's standard error,
//! and tells a client that all standard output so far is valid, so that the next run's output can continue it.
//!
//! `node/python/rc_node/_continued.py` recognises it, too.

const START: &str = "rc-node: the command stops here and starts again, because ";

/// The notice for a program.
#[must_use]
pub fn about(program: &str) -> String {
    format!("{START}it lacks `{program}`\n")
}

/// The notice for a command whose folder or data has to be mounted differently.
#[must_use]
pub fn about_mounts() -> String {
    format!("{START}it needs its files at other paths\n")
}

/// Whether a piece of the standard error has the notice.
#[must_use]
pub fn is_in(stderr: &[u8]) -> bool {
    rc_node_base::text::mentions(stderr, START.as_bytes())
}
