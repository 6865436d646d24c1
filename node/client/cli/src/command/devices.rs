//! The verbs that `--help` lists under "Devices".

pub(crate) mod allow;
pub(crate) mod config;
pub(crate) mod demo;
pub(crate) mod invite;
pub(crate) mod join;
pub(crate) mod leave;
pub(crate) mod name;
pub(crate) mod policy;
pub(crate) mod start_stop;
