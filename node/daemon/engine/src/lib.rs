//! A whole node in this process: the operations of the API and the cluster's side of each feature, on top of the driver.
//! Knows neither HTTP nor the command line.
//!
//! The modules form layers, and `tests/tidy/engine.rs` has their exact order:
//!
//! - [`node`] assembles a node and starts it. No other module imports it.
//! - Each feature has a module, and a type for its operations, such as [`schedules::ScheduleOperations`]. A feature's file
//!   `driver` has the part that runs inside the driver's loop.
//! - [`operations`] accepts, lists and finds tasks.
//! - [`handle`] sends requests to the driver, and holds the state of the features.

#![forbid(unsafe_code)]

pub mod aliases;
mod checkpoints;
pub mod devices;
pub mod downloads;
pub mod examine;
pub mod forecast;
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
pub mod services;
pub mod software;
mod start_error;
pub mod stats;
pub mod stores;
pub mod submit;
mod views;
pub mod volumes;
mod work_dirs;

pub use rc_node_runner::handlers::worker_protocol::SubtaskApi;
