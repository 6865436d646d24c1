//! Isolates tasks and workers on Linux, with one file per mechanism.
//!
//! To start a program, the node asks the spawner ([`client`], [`wire`], [`server`]), which forks a process ([`child`]),
//! in its own namespaces if possible ([`root`], [`view`]). The process restricts itself ([`landlock`], [`seccomp`])
//! before it runs the program.

mod child;
mod client;
mod landlock;
mod privilege;
mod refusals;
mod remount;
mod root;
mod seccomp;
mod server;
mod view;
mod wire;
mod worker;

pub(super) use self::landlock::guards_signals;
pub(super) use client::{SpawnedProgram, SpawnerClient};
pub(super) use refusals::survive;
pub(super) use server::serve;
pub use worker::restrict_worker;
