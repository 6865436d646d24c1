//! The notice with which a device stops a command that has to run again. It is a piece of the command's standard error,
//! and tells a client that all standard output so far is valid, so that the next run's output can continue it.
//!
//! `node/python/rc_node/_continued.py` recognises it, too.

const START: &str = "rc-node: the command stops here and starts again, because ";
const MOUNTS: &str = "it needs its files at other paths";

/// The notice for a program.
#[must_use]
pub fn about(program: &str) -> String {
    format!("{START}it lacks `{program}`\n")
}

/// The notice for a command whose inputs have to be mounted or linked differently.
#[must_use]
pub fn about_mounts() -> String {
    format!("{START}{MOUNTS}\n")
}

/// The reason that a notice gives.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StopCause {
    /// The next run has another program, and perhaps another device.
    Program,
    /// The next run has the same device and programs, so its first lines differ only by chance.
    Mounts,
}

/// The reason in the notice, if a piece of the standard error has one.
#[must_use]
pub fn cause_in(stderr: &[u8]) -> Option<StopCause> {
    let has = |text: &str| rc_node_base::text::mentions(stderr, text.as_bytes());
    has(START).then(|| if has(MOUNTS) { StopCause::Mounts } else { StopCause::Program })
}
