//! The node's configuration: merges flags, environment, file and defaults, and validates them once. Starts nothing.

mod file;
mod hooks;
mod http;
mod layer;
mod limits;
mod node;
pub mod paths;
mod settings;
pub(crate) mod telemetry;

#[cfg(test)]
mod tests;

pub use crate::base::units;
pub use file::{FileError, read_file};
pub use hooks::Hooks;
pub use http::{Http, PageReach};
pub use layer::{EnvError, HandlerLayer, Layer, read_env, unknown_variables};
pub use node::{INTERNET_PROBE_DEFAULT, NodeConfig, OwnerSays};
pub(crate) use settings::addresses;
pub use settings::{Settings, SettingsError};
pub use telemetry::LogFormat;
