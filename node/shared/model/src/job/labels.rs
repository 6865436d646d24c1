//! The labels, batch names and key prefixes with which clients mark the tasks of a job. They are stored with the tasks, so
//! they never change.

use crate::task::metadata::TaskMetadata;
use rc_node_base::text::mentions;
use rc_scheduler::{BatchId, JobPlace};
use std::collections::BTreeMap;

/// The label that all runs of one `map` command in one directory share: the command line, ` #` and a hash.
pub const MAP_LABEL: &str = "map";
/// The label of a command of `map` with the id of its job.
pub const JOB_LABEL: &str = "map-job";
/// The label with the number of such a command, from 1. A command in a batch has none.
pub const NUMBER_LABEL: &str = "map-number";
/// The label with the files of a command that has the name of its job.
pub const FILES_LABEL: &str = "map-files";
/// The label with the number of commands that a job has after this one.
pub const FOLLOWING_LABEL: &str = "map-following";
/// The label with the bytes by which the inputs of those commands are smaller, on average.
pub const SMALLER_LABEL: &str = "map-smaller-by";
/// The label that the commands of another client's job share, so that they are placed like the commands of a `map`.
const CLIENT_JOB_LABEL: &str = "rc-job";
/// The same label for a client that repeats failed work itself, as Python's executor does.
const POOL_LABEL: &str = "rc-pool";
/// The label with the number of calls in a task of such a client. With it, the client allows backups of the task.
const CALLS_LABEL: &str = "rc-calls";

/// The start of the idempotency keys of `watch`.
pub const WATCH_KEY_PREFIX: &str = "watch-";
const DETACHED_PREFIX: &str = "map/";

/// The name of the batch with the commands that a `map` has left to the cluster.
#[must_use]
pub fn detached_batch_name(job: BatchId) -> String {
    format!("{DETACHED_PREFIX}{job}")
}

/// The inverse of [`detached_batch_name`].
pub(super) fn map_of_detached_batch(name: &str) -> Option<BatchId> {
    name.strip_prefix(DETACHED_PREFIX)?.parse().ok()
}

/// The labels of a task, as far as they describe its job. A client that has only the task's JSON uses this type directly.
#[derive(Debug, Default)]
pub struct JobLabels(BTreeMap<String, String>);

impl JobLabels {
    /// Reads the labels from the field `extra` of a task. Invalid JSON has none.
    #[must_use]
    pub fn decode(extra: &[u8]) -> Self {
        // Most tasks have no labels, and searching for the name is faster than parsing.
        if !mentions(extra, b"\"labels\"") {
            return Self::default();
        }
        Self(TaskMetadata::decode(extra).labels.read().unwrap_or_default())
    }

    /// Whether an encoded specification may have a [`map_id`](Self::map_id). Faster than decoding it.
    #[must_use]
    pub fn may_have_map_id(encoded: &[u8]) -> bool {
        mentions(encoded, JOB_LABEL.as_bytes())
    }

    fn get(&self, label: &str) -> Option<&str> {
        self.0.get(label).map(String::as_str)
    }

    /// The id of the `map` that has submitted the command.
    #[must_use]
    pub fn map_id(&self) -> Option<&str> {
        self.get(JOB_LABEL)
    }

    /// The text that all runs of the same `map` command in one directory share.
    #[must_use]
    pub fn map_identity(&self) -> Option<&str> {
        self.get(MAP_LABEL)
    }

    /// The command line that the user has given to `map`.
    #[must_use]
    pub fn map_line(&self) -> Option<&str> {
        Some(self.map_identity()?.rsplit_once(" #")?.0)
    }

    /// The command's place in its `map`, from 0, unless the command is in a batch.
    #[must_use]
    pub fn map_index(&self) -> Option<u32> {
        self.get(NUMBER_LABEL)?.parse::<u32>().ok()?.checked_sub(1)
    }

    /// The command's files for people, if the task's name is taken by the name of its `map`.
    #[must_use]
    pub fn map_files(&self) -> Option<&str> {
        self.get(FILES_LABEL)
    }

    /// The command's place in a job that a client submits command by command.
    pub(super) fn placement(&self) -> Option<JobPlace> {
        let name = [MAP_LABEL, CLIENT_JOB_LABEL, POOL_LABEL].into_iter().find_map(|label| self.get(label))?;
        let number = |label| self.get(label).and_then(|number| number.parse().ok()).unwrap_or(0);

        let mut place = JobPlace::default();
        place.job = u64::from_le_bytes(*blake3::hash(name.as_bytes()).as_bytes().first_chunk()?);
        place.following = number(FOLLOWING_LABEL);
        place.smaller_by = number(SMALLER_LABEL);
        place.calls = number(CALLS_LABEL);
        place.may_repeat = self.get(CLIENT_JOB_LABEL).is_some();
        Some(place)
    }
}
