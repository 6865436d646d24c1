//! The types that the node and its clients share. Knows neither the engine nor HTTP.

pub(crate) mod catalog;
pub(crate) mod command_payload;
pub(crate) mod command_result;
pub(crate) mod endpoint;
pub(crate) mod explanation;
pub(crate) mod handler;
pub(crate) mod headers;
pub(crate) mod lazy_field;
pub(crate) mod openapi;
pub(crate) mod payload_fields;
pub(crate) mod quantity;
pub(crate) mod reasons;
pub(crate) mod routes;
pub(crate) mod task_error;
pub(crate) mod task_limits;
pub(crate) mod task_metadata;
pub(crate) mod task_types;
