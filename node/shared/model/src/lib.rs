//! The types that a node and its clients share: requests, flows, task types with their payloads, reports, reasons, and the
//! routes of the API with their JSON. Runs no task and opens no connection.

#![forbid(unsafe_code)]

pub mod api;
pub mod capabilities;
pub mod catalog;
pub mod command;
pub mod conventions;
pub mod endpoint;
pub mod event;
pub mod explanation;
pub mod flow;
pub mod forecast;
pub mod headers;
pub mod health;
pub mod job;
pub mod json;
pub mod log_event;
pub mod map_job;
pub mod member_role;
#[cfg(test)]
mod openapi;
pub mod problem;
pub mod reasons;
pub mod reports;
pub mod routes;
pub mod schedule;
pub mod serve;
pub mod states;
pub mod stats;
pub mod stored_forms;
pub mod target;
pub mod task;
pub mod task_types;
