//! The document that describes the API, for clients and for programs that write clients. The tests make it from the
//! routes and their types, so the node only serves a file.

#[cfg(test)]
pub(crate) mod tests;

/// The document, in OpenAPI 3.2.
pub static DOCUMENT: &str = include_str!("openapi.json");
