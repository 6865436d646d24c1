//! Submits, shows, cancels, retries and removes [jobs](rc_node_model::job) of every kind.
//!
//! The cluster stores a batch, a flow and a `map` as batches of tasks, but those tasks mean different things. Cancelling a
//! batch cancels its tasks. The batch of a `map` has only its progress reports, so cancelling a `map` stops a process and
//! cancels commands that are stored elsewhere. [`Job`] hides that difference: other modules load a job by its id, and never
//! ask for its kind. [`JobOperations`] has the calls of the API, which take the text that a user has typed.
//!
//! Each kind has a module: [`single`], [`batch`], [`large`], [`flow`], [`map`] and [`legacy`].

mod batch;
mod flow;
mod grace;
mod job;
mod large;
mod legacy;
mod map;
mod operations;
mod overview;
mod removal;
pub mod search;
mod single;
mod submit;
mod target;
mod template;
mod time_left;
mod timeline;

pub(crate) use batch::cancel_all;
pub(crate) use batch::state::{BatchState, TaskFilter};
pub(crate) use grace::watch_grace_times;
pub(crate) use job::{FetchLine, Job};
pub(crate) use large::parts::never_run;
pub use large::parts::unpack as unpack_part;
pub(crate) use large::release::run_large_batches;
pub(crate) use map::locks::watch_map_processes;
pub use operations::JobOperations;
pub(crate) use removal::{JobRemoval, refusal, still_open};
pub(crate) use submit::accept::accept_batch;
