//! The driver of `map` and `watch`: sends the files of each command, waits for its task, and writes its results. Knows
//! neither flags nor terminals.

#![forbid(unsafe_code)]

mod commit;
mod earlier_tasks;
mod edits;
pub mod file_names;
mod hand_over;
mod inline_window;
pub mod inputs;
pub mod job;
pub mod lineup;
pub mod resume;
pub mod sent;
pub mod subject;
mod submitter;
mod sync;
mod trees;
mod uploads;
pub mod window;
pub mod work;

use rc_node_client::{client, files, notices, stored, system};
use rc_node_map::{journal, layout, presence, replacement, template, turns};
use rc_node_outcome::error;
use std::ffi::OsString;

/// The files of a command, for people.
pub fn shown(names: &[OsString]) -> String {
    let first = names.first().map(|name| name.to_string_lossy().replace('\0', " ")).unwrap_or_default();
    if names.len() > 1 { format!("{first} and {} more", names.len() - 1) } else { first }
}
