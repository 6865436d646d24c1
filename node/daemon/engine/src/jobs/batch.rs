//! Batches: tasks that were submitted together.

pub(super) mod state;
