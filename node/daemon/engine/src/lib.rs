//! A whole node in this process: the driver that connects scheduler, network, disk and runner, the services on top of
//! it (submitting, batches, schedules, the catalog), and its events, metrics and logs. Knows neither HTTP nor the
//! command line.

#![forbid(unsafe_code)]

pub mod aliases;
pub mod downloads;
pub mod driver;
pub mod events;
pub mod metrics;
pub mod node;
mod notifications;
pub mod secrets;
pub mod service;
pub mod software;
pub mod stats;
pub mod stores;
pub mod telemetry;
