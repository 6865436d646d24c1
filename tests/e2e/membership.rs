//! Devices join, change their names and leave. Tests `membership` in the engine.

pub(crate) mod certified;
pub(crate) mod departures;
pub(crate) mod identity;
pub(crate) mod invitation;
pub(crate) mod namesakes;
pub(crate) mod rename;
