//! The task that owns the scheduler. `state` lists the parts of the driver. Four modules connect the parts, and each uses
//! only the modules below it:
//!
//! - `run` waits for the next event.
//! - `requests` handles the requests of a [`DriverHandle`](crate::handle::DriverHandle).
//! - `inputs` handles the events of the network, the disk and the executor.
//! - `effects` carries out the scheduler's effects.

pub(crate) mod alarm;
pub mod boot_summary;
pub(crate) mod effects;
pub(crate) mod inputs;
pub(crate) mod requests;
pub mod run;
pub mod shutdown;
pub mod state;
pub mod timed_scheduler;
