//! Events, statistics, traces and notifications.

pub(crate) mod events;
pub(crate) mod notify;
pub(crate) mod otlp;
pub(crate) mod stats;
pub(crate) mod trace;
