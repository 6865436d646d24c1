//! Reads and checks the fields `checkpoint` and `checkpoint_every` of a command.

use super::command::relative_path;
use super::data::DataInput;
use crate::capabilities::CHECKPOINT_CAPABILITY;
use crate::command::payload::CommandPayload;
use crate::conventions::SECONDS_MAX;
use crate::json::payload_fields::PayloadFields;
use crate::task::error::TaskError;
use rc_scheduler::TaskSpec;
use std::path::{Path, PathBuf};
use std::time::Duration;

const EVERY_DEFAULT: Duration = Duration::from_secs(300);
/// Each checkpoint costs syncs on three disks.
const EVERY_MIN: Duration = Duration::from_millis(100);

/// The endings of names that are taken for a file.
const FILE_ENDINGS: &str = "bin chk ckpt cpt csv dat db dill h5 hdf5 joblib json jsonl keras log mat npy npz parquet pickle \
    pkl pt pth rda rdata rds safetensors sqlite sqlite3 state toml tsv txt xml yaml yml";

/// The directory or file in which a command keeps its state.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct CheckpointOptions {
    /// Relative to the work directory.
    pub dir: PathBuf,
    /// It is a single file.
    pub is_file: bool,
    /// The time between two copies.
    pub every: Duration,
}

/// Whether `checkpoint` is a single file: it is one of `in`, or has the ending of one and is not used as a directory.
pub fn names_file(payload: &CommandPayload<'_>) -> bool {
    let Some(text) = payload.checkpoint.clone().read() else { return false };
    let path = text.trim_start_matches("./");
    let mut inputs = payload.files.clone().read().unwrap_or_default().into_iter();
    if let Some(input) = inputs.find(|input| Path::new(&input.path).starts_with(path)) {
        return input.path == path && input.directory != Some(true);
    }

    let ending = Path::new(path).extension().map(|ending| ending.to_ascii_lowercase());
    let has_ending =
        !path.ends_with('/') && ending.is_some_and(|ending| FILE_ENDINGS.split(' ').any(|known| ending == known));
    let mut words = payload.argv.clone().read().unwrap_or_default().into_iter().chain(payload.command.clone().read());
    has_ending && !words.any(|word| word.contains(&format!("{path}/")))
}

/// The time between two copies, if the payload names it.
pub(super) fn interval(fields: &PayloadFields<'_>) -> Result<Option<Duration>, TaskError> {
    match fields.seconds("checkpoint_every", SECONDS_MAX)?.map(Duration::from_secs_f64) {
        Some(every) if every < EVERY_MIN => Err(TaskError::invalid("`checkpoint_every` must be at least 0.1 seconds")),
        every => Ok(every),
    }
}

pub(super) fn checkpoint(
    fields: &PayloadFields<'_>,
    data: &[DataInput],
    payload: &serde_json::Value,
) -> Result<Option<CheckpointOptions>, TaskError> {
    let every = interval(fields)?;
    let Some(text) = fields.string("checkpoint")? else {
        let alone = "`checkpoint_every` needs `checkpoint` (--checkpoint DIR) or `volume` (--volume NAME:DIR)";
        return every.filter(|_| fields.value("volume").is_none()).map_or(Ok(None), |_| Err(TaskError::invalid(alone)));
    };

    let shown: String = text.chars().take(64).collect();
    let wrong = |why: &str| TaskError::invalid(format!("`checkpoint`: {shown:?} {why}"));
    let dir = relative_path(text.trim_start_matches("./").trim_end_matches('/'));
    let dir = dir
        .ok_or_else(|| wrong("must be a directory or a file below the work directory, such as state/, without `..`"))?;
    if data.iter().any(|data| data.path.starts_with(&dir) || dir.starts_with(&data.path)) {
        return Err(wrong("overlaps `data` (--data), which is read-only; give the first state with `in` (--in)"));
    }
    if fields.value("terminal").is_some() {
        return Err(TaskError::invalid("`checkpoint` does not go with a terminal (-t), whose command runs only once"));
    }

    let is_file = names_file(&CommandPayload::decode(payload.to_string().as_bytes()));
    Ok(Some(CheckpointOptions { dir, is_file, every: every.unwrap_or(EVERY_DEFAULT) }))
}

/// Whether a task asks for checkpoints.
#[must_use]
pub fn has_checkpoints(spec: &TaskSpec) -> bool {
    spec.required_permissions.contains(CHECKPOINT_CAPABILITY)
}
