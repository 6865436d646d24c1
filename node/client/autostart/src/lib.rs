//! The files and commands by which service managers start a node at boot: a *unit*, as systemd calls it. Does not know
//! nodes, or the terminal.

#![forbid(unsafe_code)]

pub mod file;
pub mod host;
mod launch;
mod launchd;
mod openrc;
#[cfg(windows)]
pub mod supervisor;
mod systemd;
mod task_scheduler;
mod termux;
#[cfg(all(test, unix))]
mod tests;
pub mod unit;
