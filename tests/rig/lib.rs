//! The tools that the tests of several crates share. Uses no code of the project.
#![forbid(unsafe_code)]

#[cfg(unix)]
pub mod account;
#[cfg(unix)]
pub mod api;
pub mod channel;
pub mod depth;
#[cfg(unix)]
pub mod device;
pub mod eventually;
pub mod executable;
pub mod fuse;
pub mod manual;
pub mod own_process;
pub mod pace;
pub mod phone;
pub mod phone_sensors;
mod prerequisite;
#[cfg(unix)]
mod program;
pub mod receiver;
pub mod sample;
pub mod sandbox_level;
pub mod screen;
#[cfg(unix)]
pub mod served;
pub mod settings;
pub mod shell;
#[cfg(unix)]
pub mod signals;
#[cfg(unix)]
pub mod snapshot;
pub mod wait;

pub use prerequisite::{Prerequisite, require, succeeds};
