//! Connects this device's programs with its node: through a unix socket, on Windows through a named pipe. Only the user
//! who runs the node has access. Knows nothing about what is sent.

#[cfg(unix)]
mod socket;
#[cfg(windows)]
#[path = "local/pipe.rs"]
mod socket;

pub use socket::{LocalListener, LocalStream, connect};
