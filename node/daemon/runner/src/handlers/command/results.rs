//! Finds and stores the files that a command leaves, and turns its end into a result or an error.

pub(super) mod conclusion;
pub(super) mod outputs;
pub(super) mod search;
