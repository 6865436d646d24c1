//! The attempts that run on this device. `local_attempts` takes each one through its stages: `preparation` fetches its
//! data, `conversion` hands it to the executor, and `blob_staging` stores and copies its results.

pub mod attempt_phases;
pub mod attempt_settings;
pub(crate) mod attempt_variables;
pub mod blob_staging;
pub mod conversion;
pub(crate) mod definition;
pub(crate) mod fetch_ahead;
pub mod local_attempts;
pub(crate) mod long_runs;
mod other_versions;
pub mod placeholders;
pub mod preparation;
pub mod private_output;
pub(crate) mod suspensions;
