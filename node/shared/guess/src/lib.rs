//! Reads the words of a command.

#![forbid(unsafe_code)]

pub mod shell;
pub mod words;
