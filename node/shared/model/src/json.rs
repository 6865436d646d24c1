//! Reads and changes the JSON of payloads.

pub mod interpolate;
pub(crate) mod lazy_field;
pub mod number_literals;
pub mod payload_fields;
pub mod placeholder;
