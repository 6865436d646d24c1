//! Reads from the records of tasks what the scheduler does not know: their blobs, deadlines and readers, and whether a
//! user submitted them.

pub mod guests;
pub(crate) mod overdue;
pub mod system_tasks;
pub mod task_blobs;
pub mod task_index;
