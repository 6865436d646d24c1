//! Isolates tasks and workers on Linux, with one file per mechanism.
//!
//! To start a program, the node asks the spawner ([`client`], [`wire`], [`server`]), which forks a process ([`child`]).
//! The process restricts itself ([`landlock`], [`seccomp`]) before it runs the program. Where there are namespaces, a
//! [`cell`] stands between the two, with a file system ([`root`], [`view`]) and a [`loopback`] of its own. The node
//! keeps cells for the next programs ([`pool`]), and the spawner keeps their [`disks`] in step with the device's. Without
//! namespaces, a [`broker`] stands in for parts of that file system.

mod broker;
mod cell;
mod child;
mod client;
mod detours;
mod disk_change;
mod disk_tmp;
mod disks;
mod held_calls;
mod joined;
mod landlock;
mod local_route;
mod loopback;
mod overlay;
mod own_system;
mod pipes;
mod places;
mod pool;
mod privilege;
mod refusals;
mod remount;
mod root;
mod seccomp;
mod served_root;
mod server;
mod shm;
mod stamp;
mod view;
mod wire;
mod worker;

pub(super) use self::landlock::guards_signals;
pub(super) use client::{SpawnedProgram, SpawnerClient};
pub(crate) use held_calls::{can_hold_calls, can_read_callers};
pub(super) use refusals::survive;
pub(super) use server::serve;
pub use worker::restrict_worker;
