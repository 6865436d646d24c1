//! The parts of `batch` that other verbs use, too: its request, its end, its files and its table of results.

pub(crate) mod ending;
pub(crate) mod files;
pub(crate) mod request;
pub(crate) mod results;
pub(crate) mod spool;
