//! The last stage of a command: tells the user how it has ended, and what has become of its files.

pub(crate) mod aftermath;
pub(crate) mod hints;
pub(crate) mod kept_work_dir;
pub(crate) mod task_result;
pub(crate) mod waiting;
