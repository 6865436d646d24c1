//! Runs attempts of tasks: a handler for each task type, the sandbox, live output. Knows neither leases nor the
//! cluster.

pub(crate) mod conventions;
pub mod executor;
pub mod fill;
pub mod handlers;
pub mod live;
pub(crate) mod passed_files;
pub mod placeholder;
pub mod sandbox;
pub(crate) mod spelling;
