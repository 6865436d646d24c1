//! The task type `command`: its payload, its result, and the software and secrets that it names.

pub mod data_entry;
pub mod inline_files;
pub mod local_view;
pub mod map_error;
pub mod payload;
pub mod replacement;
pub mod result;
pub mod secrets;
pub mod software_notes;
pub mod software_request;
pub mod stop_notice;
pub mod template;
