//! Says which job a task belongs to. A job is one thing that a user has started: a single task, a batch, a flow or a `map`.
//!
//! The scheduler knows only tasks and batches, and the stored form of a task must stay readable for every member. So a
//! task carries its job in several places, and this module is their only reader. For example,
//! `rc-node map --name films gzip a b c`, detached after the first file, stores these tasks:
//!
//! | task | how it names the job |
//! |---|---|
//! | the head and the progress reports, which never run | their batch, whose id is that of the job |
//! | `gzip a`, submitted by itself | the label `map-job` |
//! | `gzip b` and `gzip c` | the same label, and a batch named `map/ID` |
//! | the agent, if another device has the files | the permission `map`, and its own id |
//!
//! [`JobRef::id`] returns the same [`JobId`] for all of them. The engine's module `jobs` acts on that id.

mod id;
mod kind;
mod labels;
mod progress;
mod reference;

pub use id::JobId;
pub use kind::JobKind;
pub use labels::{
    FILES_LABEL, FOLLOWING_LABEL, JOB_LABEL, JobLabels, MAP_LABEL, NUMBER_LABEL, SMALLER_LABEL, WATCH_KEY_PREFIX,
    detached_batch_name,
};
pub use progress::{JobSample, SampledRun, seconds_left};
pub use rc_scheduler::retention::job_of_agent;
pub use reference::JobRef;
