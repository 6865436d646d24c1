//! The types that the node and its clients share. Knows neither the engine nor HTTP.

pub(crate) mod headers;
