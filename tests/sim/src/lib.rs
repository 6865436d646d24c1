//! The deterministic simulator: many scheduler cores in one thread and virtual time, with all faults drawn from a seed.
//!
//! A [`RunPlan`] defines a run completely. [`run`] executes it: clients submit work while faults happen, then all
//! faults end and everything must settle. The promises are in `invariants/`, one file each, and are judged by what
//! clients were told and what was on disk, as recorded by the [`oracle`]. The simulator knows the scheduler and no
//! other part of the node.

#![forbid(unsafe_code)]

pub mod balance;
pub mod class;
pub mod clock;
mod digest;
pub mod fault;
pub mod grid;
pub mod invariants;
pub mod mutation;
pub mod names;
pub mod oracle;
pub mod plan;
pub mod regression;
pub mod rng;
mod run;
pub mod scale;
pub mod scenario;
pub mod scenes;
pub mod shrink;
pub mod trace;
pub mod volumes;
pub mod week;
pub mod workload;
pub mod world;

pub use class::FaultClass;
pub use plan::RunPlan;
pub use run::{RunReport, play, run, stage};
pub use scenario::Scenario;
pub use trace::TraceDetail;

use std::path::PathBuf;

/// The directory of this crate's sources. Cargo says where they are now; they may have moved since they were built.
fn source_dir() -> PathBuf {
    std::env::var_os("CARGO_MANIFEST_DIR").unwrap_or_else(|| env!("CARGO_MANIFEST_DIR").into()).into()
}
