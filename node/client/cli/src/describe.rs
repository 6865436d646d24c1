//! The first stage of a command: turns flags, words and files into requests. Needs no node.

pub(crate) mod command_files;
pub(crate) mod input;
pub(crate) mod key_values;
pub(crate) mod meant_line;
pub(crate) mod request;
pub(crate) mod submit_line;
