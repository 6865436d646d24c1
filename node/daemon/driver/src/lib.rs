//! The driver connects the scheduler with the outside world: one task owns the scheduler, feeds it inputs and carries
//! out its effects. It makes no decisions about tasks, and calls no feature.
//!
//! For example, [`DriverHandle::submit`](handle::DriverHandle::submit) sends a request to the [`event_loop`], which feeds
//! it to the scheduler. The scheduler answers with effects: write these facts ([`disk`]), send them to a replica
//! ([`network`]), start this attempt ([`attempts`]). Each completion comes back to the loop as a new input.
//!
//! A feature uses the driver through its [`handle`]. Where the driver needs a feature, the node passes in a value, a
//! channel or one of the traits in [`hooks`].

#![forbid(unsafe_code)]

pub mod attempts;
pub mod capacity;
pub mod disk;
pub mod event_loop;
pub mod handle;
pub mod hooks;
pub mod network;
mod output;
pub mod report;
pub mod submit;
pub mod tasks;
pub mod telemetry;
