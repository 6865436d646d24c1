//! Reads the fields `volume`, `failover` and `portable` of a command, and checks them against the other fields.

use super::checkpoint::interval;
use super::command::{CheckedCommand, relative_path};
use crate::command_payload::CommandPayload;
use crate::conventions::SECONDS_MAX;
use crate::payload_fields::PayloadFields;
use crate::serve::checked_name;
use crate::task_error::TaskError;
use rc_scheduler::TaskSpec;
use rc_scheduler::volume::{VOLUME_PREFIX, VolumeSettings, without_volume};
use std::path::{Path, PathBuf};

/// The variable of an attempt that names the volume which it may have. Commands do not see it.
pub const VOLUME_VARIABLE: &str = "RC_VOLUME_GRANTED";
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

/// The settings that a task gives its volume. `is_standing`: it is that of a service or a schedule.
pub fn volume_settings(spec: &TaskSpec, payload: &CommandPayload<'_>, is_standing: bool) -> VolumeSettings {
    let TaskSpec { task_type, requirements, required_permissions, .. } = without_volume(spec);
    let mut settings = VolumeSettings::default();
    settings.is_standing = is_standing;
    settings.every_ms = (payload.checkpoint_every.clone().read().unwrap_or(EVERY_SECONDS_DEFAULT) * 1e3) as u64;
    settings.failover_ms = payload.failover.clone().read().map(|seconds| (seconds * 1e3) as u64);
    settings.is_portable = payload.portable.clone().read().unwrap_or(false);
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
    let mut taken = (command.input_files.iter().map(|file| &file.path))
        .chain(command.data.iter().map(|data| &data.path))
        .chain(command.secrets.iter().flat_map(|secret| &secret.file))
        .chain(command.caches.iter().map(|cache| &cache.dir));
    let mut trees = command.input_trees.iter().map(|tree| &tree.path);
    let other = taken
        .find(|other| other.starts_with(dir) || dir.starts_with(other))
        .or_else(|| trees.find(|it| it.starts_with(dir)));

    match other {
        Some(other) => invalid(&format!(
            "{} overlaps with {}, which the command gets, too; to fill the volume, copy from another directory",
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
