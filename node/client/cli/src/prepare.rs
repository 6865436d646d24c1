//! The second stage of a command: checks and sends all that it needs before it is submitted.

pub(crate) mod kept_folder;
pub(crate) mod private_variables;
pub(crate) mod programs;
