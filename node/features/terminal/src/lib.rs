//! Connects the user's terminal to a command on any device. Stores nothing, and does not know how commands are started.
//!
//! ```text
//! TerminalClient ── HTTP ── TerminalHub::relay ══ link ══ TerminalHub::serve ── TerminalSession ── pseudo-terminal
//! ```
//!
//! The payload of the task has the hash of a random key, which only the submitting process knows. The command starts when
//! the key is shown, and that happens once, so no later attempt starts it again. The link between the two nodes goes on
//! over a new stream when theirs breaks. A command may have three pipes in place of the pseudo-terminal.

#![forbid(unsafe_code)]

#[cfg(unix)]
mod client;
mod frame;
mod hub;
mod link;
#[cfg(unix)]
mod pipes;
#[cfg(unix)]
mod session;
#[cfg(test)]
mod tests;

#[cfg(unix)]
pub use client::{SessionEnd, SessionStart, TerminalClient};
pub use frame::fuzz_frames;
pub use hub::{RESUME_TIME, TaskLocator, TaskPlace, TerminalHub};
#[cfg(unix)]
pub use session::{CommandStreams, TerminalSession};

/// Makes the key of a new terminal.
///
/// # Errors
/// The system has no random numbers.
pub fn new_key() -> std::io::Result<String> {
    let mut key = [0; 32];
    getrandom::fill(&mut key).map_err(|error| std::io::Error::other(error.to_string()))?;
    Ok(blake3::Hash::from(key).to_string())
}

/// The hash of a key, as the payload has it.
pub fn key_hash(key: &str) -> String {
    blake3::hash(key.as_bytes()).to_string()
}
