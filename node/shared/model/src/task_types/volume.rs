//! Reads the fields `volume`, `failover`, `portable` and `snapshot` of a command, and checks them against the other fields.

use super::checkpoint::interval;
use super::command::{CheckedCommand, relative_path};
use crate::capabilities::{BESIDE_CAPABILITY, SNAPSHOT_CAPABILITY};
use crate::command_payload::CommandPayload;
use crate::conventions::SECONDS_MAX;
use crate::payload_fields::PayloadFields;
use crate::serve::checked_name;
use crate::task_error::TaskError;
use rc_scheduler::TaskSpec;
use rc_scheduler::volume::{VOLUME_PREFIX, VolumeSettings, without_volume};
use std::path::{Path, PathBuf};

const EVERY_SECONDS_DEFAULT: f64 = 60.0;
/// A shorter silence is a hiccup of the network, or a restart of the node.
const FAILOVER_SECONDS_MIN: f64 = 1.0;

/// A directory that lasts from one command to the next, on whatever device.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct VolumeUse {
    /// Commands with the same name get the same directory.
    pub name: String,
    /// Its path below the work directory.
    pub dir: PathBuf,
}

impl VolumeUse {
    /// Reads `NAME:DIR`.
    pub fn parse(entry: &str) -> Result<Self, String> {
        let (name, dir) = entry.split_once(':').ok_or("write NAME:DIR, e.g. notes:data")?;
        if name.contains('/') {
            return Err("write NAME:DIR, e.g. notes:data; a directory of the device is an --allowed-path".to_owned());
        }
        let name = checked_name(name).map_err(|why| format!("the name {why}"))?;
        let dir = relative_path(dir.trim_start_matches("~/").trim_start_matches("./").trim_end_matches('/'));
        let why = "the directory must be below the command's own, such as data; tell the program to use that one";
        Ok(Self { name, dir: dir.filter(|dir| dir != Path::new("~")).ok_or(why)? })
    }

    /// The volume that a payload names.
    pub fn of(payload: &CommandPayload<'_>) -> Option<Self> {
        Self::parse(&payload.volume.clone().read()?).ok()
    }

    /// The permission that only the volume's home lists.
    pub fn permission(&self) -> String {
        format!("{VOLUME_PREFIX}{}", self.name)
    }
}

/// Whether a task gets at the files of a volume without having the volume: by a snapshot, or beside a replica.
pub fn reads_volume(spec: &TaskSpec) -> bool {
    [SNAPSHOT_CAPABILITY, BESIDE_CAPABILITY].iter().any(|name| spec.required_permissions.contains(*name))
}

/// The first 64 bits of a hash.
pub fn short_hash(bytes: &[u8]) -> u64 {
    blake3::hash(bytes).as_bytes().first_chunk().map_or(0, |first| u64::from_be_bytes(*first))
}

/// The settings of a volume after a task has named it. The `earlier` ones stay unless the task gives others.
pub fn volume_settings(
    spec: &TaskSpec,
    payload: &CommandPayload<'_>,
    earlier: Option<&VolumeSettings>,
) -> VolumeSettings {
    let TaskSpec { task_type, requirements, required_permissions, .. } = without_volume(spec);
    let millis = |seconds: f64| (seconds * 1e3) as u64;
    let every_ms = payload.checkpoint_every.clone().read().map(millis).or(earlier.map(|it| it.every_ms));

    let mut settings = earlier.cloned().unwrap_or_default();
    settings.every_ms = every_ms.unwrap_or(millis(EVERY_SECONDS_DEFAULT));
    settings.failover_ms = payload.failover.clone().read().map(millis).or(settings.failover_ms);
    settings.is_portable = payload.portable.clone().read().unwrap_or(settings.is_portable);
    settings.needs = TaskSpec { task_type, requirements, required_permissions, ..TaskSpec::default() };
    settings
}

pub(super) fn volume_of(fields: &PayloadFields<'_>, command: &CheckedCommand) -> Result<Option<VolumeUse>, TaskError> {
    let invalid = |why: &str| Err(TaskError::invalid(format!("`volume` (--volume): {why}")));
    let failover = fields.seconds("failover", SECONDS_MAX)?;
    let is_portable = fields.boolean("portable")?;
    let Some(entry) = fields.string("volume")? else {
        let alone = "`failover` and `portable` need `volume` (--volume NAME:DIR)";
        return if failover.is_some() || is_portable.is_some() { Err(TaskError::invalid(alone)) } else { Ok(None) };
    };
    let volume = match VolumeUse::parse(entry) {
        Ok(volume) => volume,
        Err(why) => return invalid(&why),
    };
    interval(fields)?;

    let dir = &volume.dir;
    match overlap(dir, command) {
        Some(other) => invalid(&format!(
            "{} overlaps with {}, which the command gets, too; `rc-node volume put` fills a volume",
            dir.display(),
            other.display()
        )),
        None if command.output_globs.iter().any(|pattern| Path::new(pattern).starts_with(dir)) => {
            invalid("`out` (--out) does not reach into it; `rc-node volume get` fetches its files")
        }
        None if command.checkpoint.is_some() => {
            invalid("it already keeps the state; leave out `checkpoint` (--checkpoint)")
        }
        None if command.warm.is_some() => invalid("a warm process would keep it from all other commands"),
        None if failover.is_some_and(|seconds| seconds < FAILOVER_SECONDS_MIN) => {
            invalid("`failover` must be at least 1 second")
        }
        None => Ok(Some(volume)),
    }
}

pub(super) fn snapshot_of(
    fields: &PayloadFields<'_>,
    command: &CheckedCommand,
) -> Result<Option<VolumeUse>, TaskError> {
    let invalid = |why: String| TaskError::invalid(format!("`snapshot` (--snapshot): {why}"));
    let Some(snapshot) = fields.string("snapshot")?.map(VolumeUse::parse).transpose().map_err(invalid)? else {
        return Ok(None);
    };

    match overlap(&snapshot.dir, command) {
        Some(other) => Err(invalid(format!(
            "{} overlaps with {}, which the command gets, too",
            snapshot.dir.display(),
            other.display()
        ))),
        None if command.warm.is_some() => Err(invalid("a warm process cannot have it".to_owned())),
        None => Ok(Some(snapshot)),
    }
}

/// Another path of a command that lies in a directory, or has it. A directory of `in` may have it.
fn overlap<'a>(dir: &Path, command: &'a CheckedCommand) -> Option<&'a PathBuf> {
    let mut taken = (command.input_files.iter().map(|file| &file.path))
        .chain(command.data.iter().map(|data| &data.path))
        .chain(command.secrets.iter().flat_map(|secret| &secret.file))
        .chain(command.caches.iter().map(|cache| &cache.dir))
        .chain(command.volume.iter().map(|volume| &volume.dir));
    let mut trees = command.input_trees.iter().map(|tree| &tree.path);
    taken
        .find(|other| other.starts_with(dir) || dir.starts_with(other))
        .or_else(|| trees.find(|it| it.starts_with(dir)))
}
