//! The verbs that `--help` lists under "Data".

pub(crate) mod blob;
pub(crate) mod rm;
pub(crate) mod secret;
pub(crate) mod software;
pub(crate) mod task;
pub(crate) mod undo;
pub(crate) mod volume;
