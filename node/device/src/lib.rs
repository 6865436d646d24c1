//! This device: its identity, its abilities, and when its owner lets it work.

#![forbid(unsafe_code)]

pub mod capabilities;
#[cfg(all(test, unix))]
#[path = "../../../tests/rig/executable.rs"]
mod executable;
pub mod identity;
pub mod name;
pub mod policy;
