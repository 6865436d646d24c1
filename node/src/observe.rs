//! Records what happens and reports it to people and programs. Decides nothing.

pub(crate) mod alerts;
pub(crate) mod aliases;
pub mod events;
pub mod metrics;
pub(crate) mod reports;
pub(crate) mod states;
pub mod stats;
pub mod telemetry;
pub mod trace;
