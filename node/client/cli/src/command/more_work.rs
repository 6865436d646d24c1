//! The verbs that `--help` lists under "More work".

pub(crate) mod flow;
pub(crate) mod forward;
#[cfg(feature = "mcp")]
pub(crate) mod mcp;
pub(crate) mod schedule;
pub(crate) mod serve;
pub(crate) mod template;
