//! Small things that every layer uses: time, units, text, files and the operating system. Uses no other layer.

#![forbid(unsafe_code)]

pub mod archive;
pub mod blobs;
pub mod blocking;
pub mod boxed;
pub mod calendar;
pub mod clock;
pub mod disks;
pub mod durable;
pub mod extended_attributes;
pub mod file_details;
pub mod file_system;
pub mod names;
pub mod outgoing;
pub mod pairs;
pub mod parse_error;
pub mod suggest;
pub mod switch;
pub mod system;
pub mod text;
pub mod units;
pub mod usage;
pub mod windows_names;

pub use rc_p2p::locks;
