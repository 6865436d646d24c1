//! The device and the time at which a task runs. Tests `scheduler` with real processes.

pub(crate) mod costs;
pub(crate) mod crowd;
pub(crate) mod owner;
pub(crate) mod placement;
pub(crate) mod queue;
pub(crate) mod resources;
pub(crate) mod speed;
pub(crate) mod stragglers;
pub(crate) mod survival;
pub(crate) mod urgent;
