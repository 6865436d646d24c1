//! Remembers the commands that a `map` has begun and not finished, if they can have effects outside of their files, such
//! as on the network. `--resume` then warns before it runs such a command again. This record is separate from the journal,
//! which has only finished commands.
//!
//! A line has the hash of a file's name, and then `sent`, the id of its task, or `done`. The file is not synced.

use crate::client::ApiClient;
use rc_node_client::{LocalNode, ShortHash};
use rc_node_model::routes::{NOT_LIVE, TASK};
use std::cell::RefCell;
use std::collections::HashMap;
use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;
use std::time::Duration;

const DIR: &str = "map-begun";
const SENT: &str = "sent";
const DONE: &str = "done";
/// The record of a command line that has not run for this long is removed.
const KEPT: Duration = Duration::from_hours(90 * 24);

/// The progress of one command.
#[derive(Clone, Copy)]
pub(crate) enum CommandStep<'a> {
    /// The node may get the request at any moment.
    Sent,
    /// The node has accepted the command as this task.
    Accepted(&'a str),
    Done,
}

/// The record of one command line in one directory. The default records nothing.
#[derive(Debug, Default)]
pub(crate) struct BegunCommands {
    file: Option<File>,
    /// For each name that earlier runs have not finished, its last step: `sent`, or the id of its task.
    earlier: RefCell<HashMap<ShortHash, String>>,
}

fn hash_of(name: &OsString) -> ShortHash {
    ShortHash::of(name.as_encoded_bytes())
}

fn remove_expired(dir: &Path) {
    for file in dir.read_dir().into_iter().flatten().flatten() {
        let written = file.metadata().and_then(|metadata| metadata.modified());
        if written.is_ok_and(|at| at.elapsed().is_ok_and(|age| age > KEPT)) {
            // If this fails, the next run tries again.
            drop(fs::remove_file(file.path()));
        }
    }
}

impl BegunCommands {
    /// Opens the record that has the same file name as `journal`. A run that does not resume empties it.
    pub(crate) fn open(node: &LocalNode, journal: &Path, resumes: bool) -> io::Result<Self> {
        let dir = node.data_dir.join(DIR);
        fs::create_dir_all(&dir)?;
        remove_expired(&dir);

        let path = dir.join(journal.file_name().unwrap_or_default());
        if !resumes {
            File::create(&path)?;
        }
        let file = File::options().create(true).read(true).append(true).open(path)?;

        let mut earlier = HashMap::new();
        for line in io::read_to_string(&file)?.lines() {
            let Some((hash, last_step)) = line.split_once(' ') else { continue };
            let Some(name) = ShortHash::of_hex(hash.as_bytes()) else { continue };
            if last_step == DONE {
                earlier.remove(&name);
            } else {
                earlier.insert(name, last_step.to_owned());
            }
        }
        Ok(Self { file: Some(file), earlier: earlier.into() })
    }

    pub(crate) fn note(&self, names: &[OsString], step: CommandStep<'_>) {
        let Some(mut file) = self.file.as_ref() else { return };
        let word = match step {
            CommandStep::Sent => SENT,
            CommandStep::Accepted(task) => task,
            CommandStep::Done => DONE,
        };

        let lines = String::from_iter(names.iter().map(|name| format!("{} {word}\n", String::from(hash_of(name)))));
        // The error is ignored: on a full disk, writing the journal fails too, and that stops the run.
        drop(file.write_all(lines.as_bytes()));
    }

    /// Tells the user if an earlier run has begun the command for one of these files, which is about to be sent.
    pub(crate) async fn warn_of_earlier_run(&self, client: &mut ApiClient, node: &LocalNode, names: &[OsString]) {
        let mut begun = Vec::new();
        for name in names {
            let Some(last_step) = self.earlier.borrow_mut().remove(&hash_of(name)) else { continue };
            // The command may have run, unless the cluster still knows its task and that task has had no attempt.
            let has_never_run = last_step != SENT
                && client.call(TASK.of(&last_step).query(&NOT_LIVE)).await.is_ok_and(|task| task.attempts.is_empty());
            if !has_never_run {
                begun.push(name.clone());
            }
        }

        if !begun.is_empty() {
            node.user.notice(&format!(
                "rc-node: {}: an earlier run had begun this command, so its effects outside of its files may happen twice",
                crate::shown(&begun)
            ));
        }
    }
}
