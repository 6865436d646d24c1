//! Volumes: directories that follow a service or a schedule. Carries out what `rc_scheduler::volume` decides: keeps the
//! ledgers and directories, makes and copies snapshots, and lends a directory to one command at a time. Knows neither
//! payloads nor leases.
//!
//! A device without directories for commands, which is one with Windows, only keeps ledgers.

#![forbid(unsafe_code)]
#![cfg_attr(not(unix), expect(dead_code, reason = "only Unix has directories"))]

mod cluster;
#[cfg(unix)]
mod directory;
mod exchange;
#[cfg(unix)]
mod lease;
mod registry;
mod requests;
mod restore;
mod shelf;
#[cfg(unix)]
mod snapshot;
#[cfg(unix)]
mod steps;
mod view;
mod volume;

pub use cluster::{ClusterPicture, VolumeDemand, VolumeEvent, VolumeHost};
pub use exchange::fuzz_decode;
#[cfg(unix)]
pub use lease::VolumeLease;
pub use registry::VolumeRegistry;
pub use requests::VOLUMES_MAX;
pub use restore::VolumeCopy;
pub use shelf::VolumeShelf;
