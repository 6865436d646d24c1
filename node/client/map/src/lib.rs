//! The driver of `map` and `watch`: finds the files, places them for each command, sends them, waits for the task, and
//! delivers its results. A journal remembers what is done. Knows neither flags nor terminals.
//!
//! The words of this crate:
//!
//! - A *command* is the command line, filled in for one file or one group of files. These are the command's *own* files.
//! - The *job* is the whole `map`. The types `MapJob`, `JobLayout`, `JobInputs` and `JobOutcome`, however, belong to one
//!   command.
//! - The *folder* is the current directory if `--here` sends it along. `here` is the current directory in any case.
//! - A *stamp* is a hash of a file's length and modification time.
//! - A *detached* job goes on in the cluster without this process, and a later `attach` writes its results.
//! - An *agent* is a task that runs a `map` on the device that has the files. Its *grant* lists the paths that it may use.

#![forbid(unsafe_code)]

pub mod attach;
mod begun;
pub mod blocks;
mod deliver;
pub mod detach;
mod earlier_tasks;
mod edits;
pub mod file_names;
pub mod grant;
pub mod groups;
mod hand_over;
mod inline_window;
pub mod inputs;
pub mod job;
pub mod job_lock;
pub mod journal;
pub mod layout;
pub mod lineup;
pub mod mirror;
pub mod presence;
pub mod record;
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
