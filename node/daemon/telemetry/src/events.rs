//! Recent events for people and programs that listen: a ring buffer from which a listener can continue after an
//! interruption and learn how many events it has missed.
//!
//! Without a recent listener, events are only counted, which costs no memory and almost no time. Knows nothing about
//! HTTP.

mod reader;
mod ring;

pub use reader::{EventBatch, EventReader};
pub use ring::EventLog;
