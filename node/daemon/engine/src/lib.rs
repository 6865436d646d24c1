//! A whole node in this process: the driver that connects scheduler, network, disk and runner, the services on top of
//! it (submitting, batches, schedules, the catalog), and its events, metrics and logs. Knows neither HTTP nor the
//! command line.

#![forbid(unsafe_code)]

pub mod aliases;
pub mod batches;
mod catalog;
mod checkpoints;
mod devices;
pub mod downloads;
pub mod driver;
pub mod events;
mod examine;
mod forecast;
pub mod health;
pub mod membership;
pub mod metrics;
pub mod node;
mod notifications;
pub mod operations;
pub mod schedules;
pub mod secrets;
mod services;
pub mod software;
pub mod stats;
pub mod stores;
pub mod telemetry;
