//! The outcomes that a client tells its user: errors with their advice and exit codes, and the end and output of a task.
//! Knows no flags.

#![forbid(unsafe_code)]

pub mod command_output;
pub mod error;
pub mod task_end;
pub mod width;
