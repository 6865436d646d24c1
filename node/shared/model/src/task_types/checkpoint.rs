//! Reads and checks the fields `checkpoint` and `checkpoint_every` of a command.

use super::command::relative_path;
use super::data::DataInput;
use crate::conventions::SECONDS_MAX;
use crate::payload_fields::PayloadFields;
use crate::task_error::TaskError;
use std::path::PathBuf;
use std::time::Duration;

const EVERY_DEFAULT: Duration = Duration::from_secs(300);
/// Each checkpoint costs syncs on three disks.
const EVERY_MIN: Duration = Duration::from_millis(100);

/// The directory in which a command keeps its state.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct CheckpointOptions {
    /// Relative to the work directory.
    pub dir: PathBuf,
    /// The time between two copies.
    pub every: Duration,
}

pub(super) fn checkpoint(
    fields: &PayloadFields<'_>,
    data: &[DataInput],
) -> Result<Option<CheckpointOptions>, TaskError> {
    let every = fields.seconds("checkpoint_every", SECONDS_MAX)?.map(Duration::from_secs_f64);
    let Some(text) = fields.string("checkpoint")? else {
        let alone = "`checkpoint_every` needs `checkpoint` (--checkpoint DIR), the directory to copy";
        return every.map_or(Ok(None), |_| Err(TaskError::invalid(alone)));
    };
    let shown: String = text.chars().take(64).collect();
    let wrong = |why: &str| TaskError::invalid(format!("`checkpoint`: {shown:?} {why}"));
    let dir = relative_path(text.trim_start_matches("./").trim_end_matches('/'));
    let dir = dir.ok_or_else(|| wrong("must be a directory below the work directory, such as state/, without `..`"))?;
    if data.iter().any(|data| data.path.starts_with(&dir) || dir.starts_with(&data.path)) {
        return Err(wrong("overlaps `data` (--data), which is read-only; give the first state with `in` (--in)"));
    }
    if fields.value("terminal").is_some() {
        return Err(TaskError::invalid("`checkpoint` does not go with a terminal (-t), whose command runs only once"));
    }
    if every.is_some_and(|every| every < EVERY_MIN) {
        return Err(TaskError::invalid("`checkpoint_every` must be at least 0.1 seconds"));
    }
    Ok(Some(CheckpointOptions { dir, every: every.unwrap_or(EVERY_DEFAULT) }))
}
