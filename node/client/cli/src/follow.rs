//! The fourth stage of a command: waits for tasks and jobs, and shows their progress and their output.

pub(crate) mod explanation;
pub(crate) mod hangup;
pub(crate) mod job;
pub(crate) mod logs;
pub(crate) mod task;
pub(crate) mod task_list;
