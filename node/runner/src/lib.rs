//! Runs attempts of tasks: a handler for each task type, the sandbox, live output. Knows neither leases nor the
//! cluster.

#![forbid(unsafe_code)]

pub mod download;
#[cfg(test)]
#[path = "../../../tests/rig/eventually.rs"]
mod eventually;
pub mod executor;
pub mod handlers;
pub mod live;
pub mod passed_files;
pub mod warm_state;
