//! The types that a node and its clients share: requests, flows, task types with their payloads, reports, reasons, and the
//! routes of the API with their JSON. Runs no task and opens no connection.

#![forbid(unsafe_code)]

pub mod api;
pub mod capabilities;
pub mod catalog;
pub mod command_payload;
pub mod command_result;
pub mod compat;
pub mod conventions;
pub mod data_entry;
pub mod endpoint;
pub mod event;
pub mod explanation;
pub mod flow;
pub mod forecast;
pub mod guest_mark;
pub mod headers;
pub mod health;
pub mod inline_files;
pub mod interpolate;
pub mod job;
mod lazy_field;
pub mod log_event;
pub mod map_job;
pub mod member_role;
pub mod number_literals;
#[cfg(test)]
mod openapi;
pub mod output;
pub mod payload_fields;
pub mod placeholder;
pub mod privacy;
pub mod problem;
pub mod quantity;
pub mod reasons;
pub mod removal;
pub mod reports;
pub mod request;
pub mod routes;
pub mod schedule;
pub mod secrets;
pub mod serve;
pub mod software_notes;
pub mod software_request;
pub mod states;
pub mod stats;
pub mod stop_notice;
pub mod target;
pub mod task_data;
pub mod task_error;
pub mod task_limits;
pub mod task_metadata;
pub mod task_types;
pub mod trace;
pub mod warm;
