//! The verbs that `--help` leaves out: those for the Python package and for packaging.

pub(crate) mod embedded;
pub(crate) mod manpages;
pub(crate) mod save_results;
pub(crate) mod store_input;
