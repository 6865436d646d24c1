//! The driver of `map` and `watch`: finds the files, places them for each command, sends them, waits for the task, and
//! delivers its results. A journal remembers what is done. Knows neither flags nor terminals.

#![forbid(unsafe_code)]

mod begun;
pub mod blocks;
mod deliver;
mod earlier_tasks;
mod edits;
pub mod file_names;
pub mod grant;
pub mod groups;
mod hand_over;
mod inline_window;
pub mod inputs;
pub mod job;
pub mod journal;
pub mod layout;
pub mod lineup;
pub mod mirror;
pub mod presence;
pub mod resume;
pub mod sent;
pub mod subject;
mod submitter;
mod sync;
mod trees;
pub mod turns;
mod uploads;
pub mod walk;
pub mod watch;
pub mod window;
pub mod work;

use rc_node_client::{client, notices, stored, system};
use rc_node_outcome::error;
use std::ffi::OsString;

/// Formats the files of a command for a message: the first name, and the number of the others.
pub fn shown(names: &[OsString]) -> String {
    let first = names.first().map(|name| name.to_string_lossy().replace('\0', " ")).unwrap_or_default();
    if names.len() > 1 { format!("{first} and {} more", names.len() - 1) } else { first }
}
