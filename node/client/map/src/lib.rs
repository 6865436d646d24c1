//! The local side of running a command for many files: the script for each file, the places of its files on the other
//! device, the journal of what is done, and the search for new files. Knows neither nodes nor terminals.

#![forbid(unsafe_code)]

pub mod aliases;
pub mod blocks;
pub mod disks;
mod error;
pub mod file_system;
pub mod grant;
pub mod groups;
pub mod guess;
pub mod input;
pub mod journal;
pub mod layout;
pub mod mirror;
pub mod presence;
pub mod replacement;
pub mod template;
pub mod turns;
pub mod values;
pub mod walk;
pub mod watch;

pub use error::MapError;
