//! Reads the output of a task, from the device that runs it or from its result.

pub(crate) mod follow;
pub(crate) mod stored_output;
pub(crate) mod task_news;
