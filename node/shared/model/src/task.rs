//! The parts of a task of any type: its request, limits, metadata, output and errors.

pub mod data;
pub mod error;
pub mod guest_mark;
pub mod limits;
pub mod metadata;
pub mod output;
pub mod privacy;
pub mod quantity;
pub mod removal;
pub mod request;
pub mod trace;
pub mod warm;
