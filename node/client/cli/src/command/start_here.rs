//! The verbs that `--help` lists under "Start here".

pub(crate) mod exec;
pub(crate) mod map;
pub(crate) mod peers;
pub(crate) mod setup;
pub(crate) mod submit;
