//! The operating system of this device: its kind, its processes and programs, and its local sockets.

pub mod android;
pub mod isolation;
pub mod local;
pub mod own_program;
#[cfg(unix)]
pub mod processes;
pub mod programs;
