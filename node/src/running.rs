//! Runs attempts of tasks: a handler for each task type, the sandbox, live output. Knows neither leases nor the
//! cluster.

pub(crate) mod conventions;
pub mod executor;
pub mod handlers;
pub mod interpolate;
pub mod live;
pub(crate) mod number_literals;
pub(crate) mod passed_files;
pub mod placeholder;
pub mod sandbox;
