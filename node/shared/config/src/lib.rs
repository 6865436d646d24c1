//! The node's configuration: merges flags, environment, file and defaults, and validates them once. Starts nothing.

#![forbid(unsafe_code)]

mod daemon;
mod defaults;
pub mod edit;
mod file;
mod hooks;
mod http;
mod layer;
mod limits;
mod node;
pub mod paths;
mod sources;
pub mod telemetry;
mod values;

#[cfg(test)]
mod tests;

pub use daemon::DaemonConfig;
pub use file::{FileError, read_file};
pub use hooks::TaskHooks;
pub use http::{HttpSetting, PageReach};
pub use layer::{EnvError, SettingsLayer, read_env, unknown_variables};
pub use node::{INTERNET_PROBE_DEFAULT, NodeConfig, PackageSettings, PolicySources};
pub use sources::{LoadError, load_config};
pub use telemetry::LogFormat;
pub use values::{HandlerLayer, SettingsError, local_dirs, multiaddrs};
