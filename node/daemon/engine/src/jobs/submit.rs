//! Submits batches.

pub(super) mod accept;
mod each_device;
mod lines;
pub(super) mod submission;
pub(super) mod unfit;
