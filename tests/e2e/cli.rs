//! Arguments, messages and advice. Tests `node/client/cli`.

pub(crate) mod advice;
pub(crate) mod agree;
pub(crate) mod doctor;
pub(crate) mod explain;
pub(crate) mod health;
pub(crate) mod input;
pub(crate) mod mcp;
pub(crate) mod mcp_clients;
pub(crate) mod names;
pub(crate) mod restarts;
pub(crate) mod submit;
pub(crate) mod transcripts;
