//! The types that the node and its clients share. Knows neither the engine nor HTTP.

pub(crate) mod headers;
pub(crate) mod endpoint;
pub(crate) mod explanation;
pub(crate) mod openapi;
pub(crate) mod routes;
