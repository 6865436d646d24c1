//! A whole node in this process: the driver that connects scheduler, network, disk and runner, the operations on top
//! of it, and its events, metrics and logs. Knows neither HTTP nor the command line.
//!
//! [`node`] starts it. A task takes its way through [`operations`] and [`driver`]. Every other module is one feature:
//! within it, `driver` is the part that uses the driver's state, and `operations` the part that the API calls.

#![forbid(unsafe_code)]

pub mod aliases;
mod checkpoints;
pub mod devices;
pub mod downloads;
mod examine;
mod forecast;
pub mod handle;
pub mod health;
pub mod jobs;
pub mod membership;
pub mod node;
mod notifications;
pub mod operations;
mod permissions;
pub mod schedules;
pub mod secrets;
mod services;
pub mod software;
mod start_error;
pub mod stats;
pub mod stores;
pub mod submit;
mod volumes;
mod work_dirs;
