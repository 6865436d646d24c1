//! Offers Rust functions as task types to the `rc-node` on this device. Every device of its cluster can then submit them.
//!
//! ```no_run
#![doc = include_str!("../../../../examples/handlers/worker.rs")]
//! ```
//!
//! The program has two roles. Started by its user, it sends the node an *offer* and keeps that request open. The node
//! then starts the same executable in its sandbox, once for each task that runs at the same time, and keeps these
//! *handler processes* for later tasks. There, [`Worker::main`] answers tasks instead of offering them.
//!
//! `rc-node help rust-workers` has the details. This crate shares no code with the node, so that it builds in seconds.

#![forbid(unsafe_code)]

mod context;
mod error;
mod handler;
mod offer;
mod pipes;
mod process;
mod subtask;
mod system;
mod worker;

pub use context::TaskContext;
pub use error::{CallError, ErrorClass, TaskError, WorkerError};
pub use handler::HandlerFunction;
pub use subtask::SubtaskBuilder;
pub use worker::Worker;

/// Compiles the examples of the manual's page on Rust workers.
#[cfg(doctest)]
#[doc = include_str!("../../../docs/reference/programs/rust-workers.md")]
struct WorkerGuide;
