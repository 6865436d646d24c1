//! The verbs that `--help` lists under "Examine".

pub(crate) mod attach;
pub(crate) mod explain;
pub(crate) mod history;
pub(crate) mod plan;
pub(crate) mod retry;
pub(crate) mod sched;
pub(crate) mod show;
pub(crate) mod wait;
pub(crate) mod workdir;
