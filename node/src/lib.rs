//! The rc-node library: everything the binary does, for programs that embed a node.

pub mod api;
mod base;
pub mod cli;
pub mod client;
pub mod config;
mod daemon;
mod data;
mod device;
#[cfg(test)]
#[path = "../../tests/rig/eventually.rs"]
mod eventually;
#[cfg(all(test, unix))]
#[path = "../../tests/rig/executable.rs"]
mod executable;
mod manual;
mod model;
pub mod node;
mod observe;
#[cfg(all(test, target_os = "linux"))]
#[path = "../../tests/rig/own_process.rs"]
mod own_process;
#[doc(hidden)]
pub mod parsers;
mod plan;
mod running;

// Programs that embed a node name these modules without their layer.
pub use base::clock;
pub use data::{blobs, storage};
pub use device::{capabilities, identity, policy};
pub use node::driver;
pub use observe::{events, metrics, stats, telemetry, trace};
pub use plan::{flow, forecast};
pub use running::{executor, handlers, live, sandbox};

use std::process::ExitCode;

/// Entry point of worker processes, which the node starts as `rc-node __worker KIND`. A program that embeds a node must
/// call it before anything else when started that way. A worker serves its parent over stdin and stdout and ends with
/// it. Exit code 2 means that KIND is unknown or not built in.
pub fn worker_main(kind: &str) -> ExitCode {
    #[cfg(unix)]
    sandbox::survive_refusals();
    match kind {
        #[cfg(all(unix, feature = "python"))]
        handlers::python::WORKER_KIND => handlers::python::serve_worker(),
        #[cfg(all(unix, feature = "wasm"))]
        handlers::wasm::WORKER_KIND => handlers::wasm::serve_worker(),
        #[cfg(unix)]
        sandbox::SPAWNER_KIND => sandbox::serve_spawner(),
        _ => ExitCode::from(2),
    }
}
