//! The verbs that `--help` lists under "Other".

pub(crate) mod autostart;
pub(crate) mod completions;
pub(crate) mod events;
pub(crate) mod metrics;
pub(crate) mod notify;
pub(crate) mod run;
pub(crate) mod stats;
